# Virtual machines on one bridge, for tests/trials/nfs/failover. The working directory has `kernel` and `disk`, and gets NAME.log for each.
# shellcheck shell=bash

declare -A process number=([storage]=2 [a]=3 [b]=4)
# The kernel needs no initial RAM disk for NVMe.
qemu=(qemu-system-x86_64 -accel tcg -m 1024 -nodefaults -display none -no-reboot -serial stdio -kernel kernel
    -device 'nvme,serial=1,drive=disk')
boot_options='console=ttyS0 quiet panic=1 mitigations=off root=/dev/nvme0n1 rootwait rw'

on_failure() {
    for log in *.log; do echo "== $log" && grep -av record- "$log" | tail -n 20; done
    timeout 10 bosun get nodes,pods,events
}
await() { until_true 180 "$*" "$@"; }

create_network() {
    local name
    ip link set lo up
    ip link add name switch address 02:00:00:00:00:01 up type bridge
    ip address add 192.0.2.1/24 dev switch
    for name in "${!number[@]}"; do
        ip tuntap add "to-$name" mode tap
        connect "$name"
        mkfifo "$name.in" "$name.out"
    done
}
connect() { ip link set "to-$1" master switch up; }
disconnect() { ip link set "to-$1" nomaster; }

# boot NAME...: QEMU exits when its machine resets.
boot() {
    local name disk
    disk=$(realpath disk)
    for name in "$@"; do
        [ -e "$disk-$name" ] || cp --sparse=always disk "$disk-$name"
        "${qemu[@]}" -serial "pipe:$name" -drive "file=$disk-$name,format=raw,if=none,id=disk,cache=unsafe" \
            -nic "tap,ifname=to-$name,script=no,downscript=no,model=virtio-net-pci,mac=02:00:00:00:00:0${number[$name]}" \
            -append "$boot_options init=/nfs/init NAME=$name ADDRESS=192.0.2.${number[$name]}" \
            </dev/null >>"$name.log" 2>&1 &
        process[$name]=$!
    done
    for name in "$@"; do succeeds "$name" || fail "machine $name does not boot"; done
}
has_reset() { ! kill -0 "${process[$1]}" 2>/dev/null; }

# on NAME COMMAND: tests/trials/nfs/init has functions for the command.
on() {
    echo "${*:2}" 1<>"$1.in"
    succeeds "$1" || fail "on $*"
}
succeeds() {
    local code
    read -r -t 300 code <>"$1.out" && [ "$code" = 0 ]
}
