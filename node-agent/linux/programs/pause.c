// The program of Docker's sandbox containers. Keeps the namespaces of a pod alive until it is killed.

#include "runtime.h"

static int run(char **arguments, char **environment) {
    (void)arguments;
    (void)environment;
    for (;;) {
        // Without files and without a timeout, ppoll(2) waits like pause(2), which aarch64 does not have.
        SYSCALL(ppoll, NULL, 0, NULL, NULL);
    }
    return 0;
}
