// Linked into the static program by packaging/package. Host names come from /etc/hosts and DNS, and users from /etc/passwd,
// whatever /etc/nsswitch.conf says. That file may name shared libraries, such as systemd's. glibc would load them into the
// static program, which crashes it.

#include <nss.h>

#if !__GLIBC_PREREQ(2, 34)
#error "before glibc 2.34, DNS is in a shared library, too; build on a newer system"
#endif

__attribute__((constructor)) static void use_no_shared_libraries(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
}
