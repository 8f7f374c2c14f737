#!/bin/sh
# Installs or upgrades Bosun from the files of a release: the .deb on Debian and Ubuntu, and the tarball elsewhere.
#     curl -fsSL ADDRESS/install.sh | sudo sh
# With arguments, it then runs `bosun cluster` with them, and with its own standard input:
#     curl -fsSL ADDRESS/install.sh | sudo sh -s init
#     sudo sh install.sh join --control-plane ADDRESS <keyring
# Environment: BOSUN_DOWNLOAD_URL=ADDRESS downloads from a mirror. Set it after `sudo`, which drops other variables.

# The shell reads up to the closing brace before it runs anything, so a truncated download does nothing.
{
set -eu
umask 022
# packaging/package writes the address of the release here.
release_url=''

fail() {
    echo "install.sh: $*" >&2
    exit 1
}
has() { command -v "$1" >/dev/null; }

download() {
    if has curl; then curl -fsSL --retry 3 -o "$1" "$url/$1"; else wget -q -O "$1" "$url/$1"; fi ||
        fail "cannot download $url/$1. Check the address and the network."
}

# Downloads the package whose name ends with $1, and sets `package` to its name.
download_package() {
    download SHA256SUMS
    line=$(grep -m 1 "^[0-9a-f]\{64\}  bosun[^/]*$1\$" SHA256SUMS) || fail "$url/SHA256SUMS lists no file bosun*$1. Check the address."
    package=${line##* }
    echo "Downloading $url/$package"
    download "$package"
    [ "$(sha256sum "$package")" = "$line" ] ||
        fail "$package has the wrong checksum, so nothing was installed. Try again, or use another mirror."
}

# A machine that has just booted often installs updates, and holds the lock meanwhile.
apt_install() { DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends -o DPkg::Lock::Timeout=300 "$@"; }

# Uses the network only if a package is missing, because the machine may have no route to its package mirror.
install_requirements() {
    for name in ca-certificates netbase nftables; do
        dpkg-query --show --showformat '${Status}' "$name" 2>/dev/null | grep -q ' installed$' || set -- "$@" "$name"
    done
    [ $# -gt 0 ] || return 0
    # A new machine has no package lists. One broken source fails the update, but the other sources may have the packages.
    apt-get update -q || true
    apt_install "$@" || echo "install.sh: warning: apt cannot install $*. Check its sources." >&2
}

# Has the new program, which is on standard input, check an upgrade before anything is replaced. Programs may not run in /tmp.
prepare_upgrade() {
    [ -e "$program" ] && [ -d /run/systemd/system ] || return 0
    status=0
    { cat >"$program.new" && chmod 755 "$program.new" && "$program.new" cluster prepare-upgrade </dev/null; } || status=$?
    rm -f "$program.new"
    [ "$status" -eq 0 ] || fail 'nothing was installed, for the reason above.'
}

running_services() {
    for service in bosun-server bosun-agent; do
        if systemctl --quiet is-active "$service" 2>/dev/null; then printf ' %s' "$service"; fi
    done
}

case "$(uname -s) $(uname -m)" in
'Linux x86_64') architecture=amd64 ;;
'Linux aarch64') architecture=arm64 ;;
*) fail "there is no package for $(uname -s) on $(uname -m). Bosun needs Linux on x86_64 or aarch64." ;;
esac
[ "$(id -u)" -eq 0 ] || fail 'only root can install Bosun. Pipe this script into "sudo sh".'
url=${BOSUN_DOWNLOAD_URL:-$release_url}
url=${url%/}
[ -n "$url" ] || fail 'this copy has no address of a release. Set BOSUN_DOWNLOAD_URL.'
has curl || has wget || fail 'cannot download without curl or wget. Install one of them.'

case "$*" in *bosun-node-*) fail 'other users can see arguments, so pass the invitation on standard input.' ;; esac
# apt must not read the keyring or the invitation.
exec 3<&0 </dev/null
start=$PWD
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
trap 'exit 1' HUP INT TERM
# apt reads the package as a user of its own.
chmod 755 "$folder"
cd "$folder"

running=$(running_services)
# An earlier installation in /usr/local would hide the .deb's program and units. A 64-bit kernel may run a 32-bit Debian.
if has apt-get && [ ! -e /usr/local/bin/bosun ] && [ "$(dpkg --print-architecture)" = "$architecture" ]; then
    program=/usr/bin/bosun
    download_package "_$architecture.deb"
    dpkg-deb --extract "$package" new
    prepare_upgrade <new/usr/bin/bosun
    install_requirements
    apt_install "./$package" || fail "apt cannot install $package, for the reason above."
    restart="The .deb restarts these services when it replaces the program, so you need not:$running"
else
    program=/usr/local/bin/bosun
    has tar || fail 'cannot unpack the tarball without tar. Install tar.'
    download_package "-linux-$(uname -m).tar.gz"
    mkdir new
    tar -xzf "$package" -C new --strip-components 1 || fail "cannot unpack $package, for the reason above."
    prepare_upgrade <new/bin/bosun
    if has apt-get; then install_requirements; fi
    tar -xzf "$package" -C /usr/local --strip-components 1 || fail "cannot unpack $package in /usr/local, for the reason above."
    if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
    restart="The services still run the old program. Restart them, which stops no pod: sudo systemctl restart$running"
fi

version=$("$program" --version)
echo "Installed $version as $program."
PATH=$PATH:/usr/sbin:/sbin
has nft || echo 'install.sh: warning: nft is missing, and Services need it. Install the package nftables.' >&2
# Some distributions leave /usr/local/bin out of the PATH of sudo, and the manual's commands begin with `sudo bosun`.
has bosun || ln -s "$program" /usr/bin/bosun || true
if has bosun; then program=bosun; fi
if [ -n "$running" ]; then
    echo "$restart"
    echo "Before you upgrade the next machine, check that all servers vote: sudo $program servers"
elif [ $# -eq 0 ]; then
    echo "Next, on the first machine of a new cluster: sudo $program cluster init"
fi
if [ $# -gt 0 ]; then
    cd "$start"
    "$program" cluster "$@" <&3 3<&-
fi
exit
}
