# Small machines for tests/trials/pressure/run. Each has its own namespaces, ext4 disk and control groups, and runs a server and an agent.
# Nothing restarts a program that ends.
# shellcheck shell=bash

servers=192.0.2.1:7600,192.0.2.2:7600,192.0.2.3:7600
controllers=(cpu memory pids devices freezer)

has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

# control_groups NUMBER: prints the directories of a machine's control groups.
control_groups() {
    local controller own
    if has_cgroup_v2; then echo "/sys/fs/cgroup/$TRIAL_ID-$1" && return; fi
    for controller in "${controllers[@]}"; do
        own=$(grep -E "[:,]${controller}[:,]" /proc/self/cgroup | cut -d : -f 3)
        echo "/sys/fs/cgroup/$controller$own/$TRIAL_ID-$1"
    done
}

remove_machines() {
    local number group
    for number in 1 2 3; do
        for group in $(control_groups "$number"); do [ ! -d "$group" ] || find "$group" -type d -delete; done
    done
}

# enter_control_groups NUMBER: limits this shell and its children.
enter_control_groups() {
    local group limit
    if has_cgroup_v2; then echo '+cpu +memory +pids' >/sys/fs/cgroup/cgroup.subtree_control; fi
    for group in $(control_groups "$1"); do
        mkdir "$group"
        for limit in memory.{max,limit_in_bytes,memsw.limit_in_bytes}=700M memory.swap.max=0 pids.max=500; do
            [ ! -e "$group/${limit%=*}" ] || echo "${limit#*=}" >"$group/${limit%=*}"
        done
        echo "$BASHPID" >"$group/cgroup.procs"
    done
}

# As in a container, the machine's own control groups become the root of /sys/fs/cgroup.
mount_control_groups() {
    local controller
    if has_cgroup_v2; then
        umount /sys/fs/cgroup
        mount -t cgroup2 cgroup /sys/fs/cgroup
        # A group with processes cannot pass its controllers on.
        mkdir /sys/fs/cgroup/init
        echo $$ >/sys/fs/cgroup/init/cgroup.procs
        return
    fi
    umount --recursive /sys/fs/cgroup
    mount -t tmpfs cgroup /sys/fs/cgroup
    for controller in "${controllers[@]}"; do
        mount --mkdir -t cgroup -o "$(cut -d : -f 2 /proc/self/cgroup | grep -w "$controller")" cgroup "/sys/fs/cgroup/$controller"
    done
}

# boot NUMBER: the first process of a machine.
boot() {
    mount_control_groups
    mount -t tmpfs run /run
    mount --bind ~/"disk-$1" /var/lib
    ip link set lo up
    ip link set eth0 up
    ip address add "192.0.2.$1/24" dev eth0
    ip route add default via 192.0.2.254
    "$BOSUN" server --name "server-$1" --data-dir /var/lib/server --listen 0.0.0.0:7600 --advertise "192.0.2.$1:7600" \
        --servers "$servers" --keys ~/keys &>~/"server-$1.log" &
    BOSUN_INVITATION=$(<~/invitation) "$BOSUN" agent --node-name "node-$1" --data-dir /var/lib/agent --runtime builtin \
        --registry-mirror http://192.0.2.254:5000 &>~/"node-$1.log" &
    wait
}

# start_machine NUMBER
start_machine() {
    mkfs.ext4 -q -m 0 -N 16000 ~/image 640M >/dev/null
    mount --mkdir -o loop ~/image ~/"disk-$1"
    rm ~/image
    ip netns add "machine-$1"
    ip link add "machine-$1" up master switch type veth peer eth0 netns "machine-$1"
    # shellcheck disable=SC2016 # The inner shell expands its argument.
    nsenter --net="/run/netns/machine-$1" unshare --pid --fork --mount-proc bash -ec 'source tests/trials/pressure/small-machines.sh
        enter_control_groups "$0"
        exec unshare --cgroup bash -ec "source tests/trials/pressure/small-machines.sh; boot $0"' "$1" &
}

start_machines() {
    local number
    mount -t tmpfs run /run
    ip link set lo up
    ip link add switch up type bridge
    ip address add 192.0.2.254/24 dev switch
    tests/trials/debian-images serve 5000 192.0.2.254 &>~/registry.log &
    "$BOSUN" keys new ~/keys >/dev/null
    "$BOSUN" invite node --keys ~/keys --address "$servers" --quiet >~/invitation
    for number in 1 2 3; do start_machine "$number"; done
}
