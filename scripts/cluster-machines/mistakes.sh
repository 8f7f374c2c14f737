# The parts of scripts/cluster-trial that leave the guide's path. The machines first, second and third are a cluster by then.
# shellcheck shell=bash disable=SC2016,SC2154 # The shell of a machine expands these commands, and the trial sets `logs`.

keyring='sudo cat /var/lib/bosun/server/keyring'
invitation='sudo bosun invite node --quiet'

# says MACHINE TEXT COMMAND: the command succeeds, and prints the text.
says() {
    local output
    if ! output=$(on "$1" "$3" </dev/null 2>&1) || [[ $output != *"$2"* ]]; then fail "\`$3\` has not said '$2': $output"; fi
}

# refuses MACHINE TEXT COMMAND
refuses() {
    local output
    if output=$(on "$1" "$3" </dev/null 2>&1) || [[ $output != *"$2"* ]]; then fail "\`$3\` has not failed with '$2': $output"; fi
    echo "$output"
}

# What `bosun cluster` could change on a machine.
state_of() {
    on "$1" 'sudo sh -c "find /etc/bosun /usr/local/lib/systemd /var/lib/bosun/server/keyring /var/lib/bosun/agent/key -printf \"%p %T@\n\";
        ls -d /var/lib/bosun/* /etc/systemd/system/*/bosun*; systemctl show --property InvocationID bosun-server bosun-agent" 2>/dev/null'
}
state_of_cluster() { state_of first && state_of second && on first 'sudo bosun get invitations,credentials -o name'; }

try_second_runs() {
    local before
    step 'a second run changes nothing'
    on first 'sudo bosun annotate namespace kube-system bosun.dev/default-tokens-' >/dev/null
    before=$(state_of_cluster)
    says first 'survives the loss' 'sudo bosun cluster init'
    says first 'survives the loss' "$keyring | ssh second sudo bosun cluster join --control-plane $(address third):7600"
    refuses second 'data of another cluster' 'sudo bosun cluster init'
    refuses first 'would set `--name other`' 'sudo bosun cluster init --node-name other'
    [ "$(state_of_cluster)" = "$before" ] || fail "a second run has changed something: $(diff <(echo "$before") <(state_of_cluster))"
    [[ $(on first 'sudo bosun get namespace kube-system -o yaml') != *default-tokens* ]] || fail 'a second run has set the defaults again'
}

try_mistakes() {
    local before change join='ssh fourth sudo bosun cluster join' as_server
    as_server="$join --control-plane $(address first):7600"
    step 'mistakes change nothing'
    create_machine fourth
    on fourth 'sudo install /dev/stdin /usr/local/bin/bosun' <target/package/bosun
    before=$(state_of fourth)
    refuses fourth 'with sudo' 'bosun cluster init'
    refuses fourth 'no interface of this machine' 'sudo bosun cluster init --address 192.0.2.77'
    refuses fourth 'give the servers another --pod-cidr' 'sudo bosun cluster init --pod-cidr 192.0.0.0/16'
    refuses fourth 'give it a --node-name' 'sudo bosun cluster init --node-name "a b"'
    refuses fourth 'port 7600/TCP' 'timeout 8 bosun server --data-dir ~/other & sleep 3; sudo bosun cluster init; failed=$?; wait; exit $failed'
    on fourth 'sudo mv /usr/sbin/nft /root/'
    refuses fourth 'install the package nftables' 'sudo bosun cluster init'
    on fourth 'sudo mv /root/nft /usr/sbin/'
    on fourth 'sudo mkdir --mode 700 /var/lib/bosun'
    refuses fourth 'chmod 755 /var/lib/bosun' 'sudo bosun cluster init'
    says first 'has changed nothing' "$invitation | $join --dry-run"
    refuses fourth 'only root may enter' 'sudo chmod 750 /var/lib/bosun && sudo bosun cluster init --dry-run'
    for change in 'chmod 755' 'install -d -m 750 -g daemon' 'install -d -m 700 -o daemon'; do
        says fourth 'has changed nothing' "sudo $change /var/lib/bosun && sudo bosun cluster init --dry-run"
    done
    on fourth 'sudo rmdir /var/lib/bosun'
    refuses first 'never makes a server' "$invitation | $as_server"
    refuses first 'add --control-plane' "$keyring | $join"
    refuses first 'has expired' "text=\$($invitation --valid-for 1s); sleep 3; echo \$text | $join"
    refuses first 'another --node-name' "$invitation | $join --node-name second"
    refuses first 'another --node-name' "$keyring | $as_server --node-name second"
    refuses first 'firewall' "$invitation --address $hub:7600 | $join"
    refuses first 'no server answers' "bosun keys new other-keyring >/dev/null; $as_server <other-keyring"
    says fourth 'BOSUN_AGENT_OPTIONS=--node-name fourth --runtime builtin' 'sudo bosun cluster init --dry-run'
    says first "--servers $(address first):7600,$(address second):7600" "$keyring | $as_server --dry-run"
    [ "$(state_of fourth)" = "$before" ] || fail "a refused command has changed something: $(state_of fourth)"
}

# The machine has only the program, as after `cargo install`, and a strict umask.
try_node_without_package() {
    local seconds
    step 'an interrupted join is repeated'
    on first "$invitation --address $(address first):7600 | ssh fourth 'cat >invitation'"
    for seconds in 0.05 0.1 0.2 0.4 0.8; do
        on fourth "sudo sh -c 'umask 077; timeout -s KILL $seconds bosun cluster join' <invitation" || true
    done
    says fourth 'survives the loss' 'sudo bosun cluster join <invitation'
    refuses fourth 'data of another cluster' 'sudo bosun cluster init'

    step 'a node restarts without the only server that its invitation names'
    destroy_machine first
    power_off fourth
    expect NotReady on second 'sudo bosun get node fourth'
    power_on fourth
    expect 'condition met' on second 'sudo bosun wait --for condition=Ready node/fourth'
    says second 'only 2 of its 3 servers answer' "$keyring | sudo bosun cluster join --control-plane $(address third):7600"
}

try_replacement() {
    local join
    join="$keyring | ssh first sudo bosun cluster join --control-plane $(address second):7600"
    step 'a new machine replaces the first, behind a firewall at first'
    create_machine first
    on first 'curl -fsSL $RELEASE/install.sh | sudo sh' >/dev/null
    refuses second 'bosun delete node first' "$join"
    expect deleted on second 'sudo bosun delete node first'
    on first 'sudo nft "add table inet closed; add chain inet closed input { type filter hook input priority 0; tcp dport 7600 drop; }"'
    refuses second 'the firewalls must let' "$join --timeout 10s"
    on first 'sudo nft delete table inet closed'
    says second 'survives the loss' "$join"
    expect nginx visit first
    answers_steadily first second third fourth
    says first 'ok      fourth' 'sudo bosun network check'
}
