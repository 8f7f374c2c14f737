# The machines of scripts/cluster-trial, and the servers that stand in for the internet.
# shellcheck shell=bash disable=SC2154 # The trial sets `logs`.

image=bosun-trial-machine
machines=(first second third fourth)
# The address of the gateway, the release, the registry and the certificate authority.
hub=192.0.2.254
release=http://$hub:8000

address() {
    local index
    for index in "${!machines[@]}"; do [ "${machines[index]}" != "$1" ] || echo "192.0.2.$((index + 1))"; done
}
container() { echo "bosun-trial-$$-$1"; }

# on MACHINE COMMAND: as the user `admin`, who may use sudo and ssh.
on() { docker exec --interactive --user admin --workdir /home/admin --env "RELEASE=$release" "$(container "$1")" bash -o pipefail -c "$2"; }

make_image() {
    local root packages=systemd-sysv,dbus,ca-certificates,curl,sudo,openssh-server,nftables,netbase,jq
    if docker image inspect "$image" &>/dev/null; then return; fi
    root=$(mktemp -d) && chmod 755 "$root"
    debootstrap --variant=minbase --include=$packages bookworm "$root" >"$logs/debootstrap.log"
    chroot "$root" sh -e <<'END'
useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
runuser admin -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys'
printf '%s\n' 'StrictHostKeyChecking no' 'LogLevel ERROR' >/etc/ssh/ssh_config.d/trial.conf
# The kernel is that of the machine that runs the trial.
ln -s /dev/null /etc/systemd/system/systemd-sysctl.service
rm /var/cache/apt/archives/*.deb
: >/etc/machine-id
END
    tar --create --directory="$root" --one-file-system . | docker import - "$image" >/dev/null
    rm -rf "$root"
}

start_hub() {
    ip link set lo up
    ip link add switch up type bridge
    ip address add "$hub/24" dev switch
    tests/trials/debian-images serve 5000 "$hub" &>"$logs/registry.log" &
    busybox httpd -f -p "$hub:8000" -h target/package &
    openssl req -x509 -newkey rsa:2048 -nodes -keyout "$logs/pebble.key" -out "$logs/pebble.crt" -subj /CN=pebble \
        -addext "subjectAltName=IP:$hub" 2>/dev/null
    jq -n "{pebble: {listenAddress: \"$hub:14000\", managementListenAddress: \"$hub:15000\", httpPort: 80, tlsPort: 443,
        certificate: \"$logs/pebble.crt\", privateKey: \"$logs/pebble.key\", certificateValidityPeriod: (6 * 86400)}}" >"$logs/pebble.json"
    pebble-challtestsrv -defaultIPv6 '' -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -http01 '' -https01 '' -tlsalpn01 '' &>"$logs/dns.log" &
    PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 pebble -config "$logs/pebble.json" -dnsserver 127.0.0.1:8053 &>"$logs/pebble.log" &
    expect CERTIFICATE curl -sS --cacert "$logs/pebble.crt" "https://$hub:15000/roots/0"
    curl -sS --cacert "$logs/pebble.crt" "https://$hub:15000/roots/0" >"$logs/root.crt"
    point_authority_at first
}

# pebble validates only at the first address of a name, so that address must be one of a machine that runs.
point_authority_at() { curl -fsS -d "{\"ip\": \"$(address "$1")\"}" http://127.0.0.1:8055/set-default-ipv4; }

# Without --privileged, as in scripts/package-trial. The machine boots when it has its route.
create_machine() {
    local machine hosts=(--add-host "shop.example.com:$(address first)")
    for machine in "${machines[@]}"; do hosts+=(--add-host "$machine:$(address "$machine")"); done
    # shellcheck disable=SC2016 # The inner shell expands them.
    docker create --name "$(container "$1")" --hostname "$1" --network none --dns "$hub" "${hosts[@]}" --cgroupns private \
        --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SYS_NICE --cap-add SYS_PTRACE --device /dev/net/tun \
        --security-opt seccomp=unconfined --security-opt apparmor=unconfined \
        --volume /var/lib --tmpfs /run --env container=docker --env "mirror=http://$hub:5000" "$image" sh -c '
            grep " /sys/fs/cgroup" /proc/mounts | while read -r _ folder _; do mount -o remount,bind,rw "$folder"; done
            mount --bind /proc/sys/net /proc/sys/net && mount -o remount,bind,rw /proc/sys/net
            until grep -q "^eth0.00000000" /proc/net/route; do sleep 0.1; done
            exec /sbin/init "systemd.setenv=BOSUN_REGISTRY_MIRROR=$mirror"' >/dev/null
    power_on "$1"
    on "$1" 'sudo tee /usr/local/share/ca-certificates/pebble.crt && sudo update-ca-certificates' <"$logs/root.crt" >/dev/null
}

power_on() {
    local pid
    docker start "$(container "$1")" >/dev/null
    pid=$(docker inspect --format '{{.State.Pid}}' "$(container "$1")")
    ip link add "$1" up master switch type veth peer eth0 address "02:00:00:00:00:0$(address "$1" | cut -d . -f 4)" netns "$pid"
    printf '%s\n' 'link set eth0 up' "address add $(address "$1")/24 dev eth0" "route add default via $hub" | nsenter --net --target "$pid" ip -batch -
    expect 'Active: active' on "$1" 'systemctl status multi-user.target'
}

# The link goes first, so that no connection is closed in order. With cgroup v1, a frozen process does not end with its container.
power_off() {
    local id machine
    ip link delete "$1"
    id=$(docker inspect --format '{{.Id}}' "$(container "$1")")
    docker kill "$id" >/dev/null &
    find /sys/fs/cgroup -ignore_readdir_race -path "*$id*/freezer.state" -exec sh -c 'echo THAWED >"$1"' sh {} \; 2>/dev/null || true
    wait $!
    for machine in first second third; do [ "$machine" = "$1" ] || point_authority_at "$machine"; done
}

destroy_machine() {
    docker exec "$(container "$1")" journalctl --no-pager &>>"$logs/$1.log" || true
    if ip link show "$1" &>/dev/null; then power_off "$1"; fi
    docker rm --force --volumes "$(container "$1")" &>/dev/null
}

clean_up() {
    local machine
    on second 'sudo timeout 10 bosun get nodes,pods,jobs,events -A -o wide' </dev/null &>"$logs/objects.log" || true
    for machine in "${machines[@]}"; do destroy_machine "$machine" || true; done
    jobs -p | xargs --no-run-if-empty kill
}
