# shellcheck shell=bash
# shellcheck disable=SC2154 # tests/trials/upgrade/run sets the variables.
# The part of tests/trials/upgrade/run about ServiceAccounts: no pod gains or loses a token, and old tokens stay valid.

token_file=/var/run/secrets/kubernetes.io/serviceaccount/token
# The pods of each stage, as STAGE-NODE.
account_stages=()

# account_pods STAGE-NODE: prints a pod that names an account, and a pod that names none.
account_pods() {
    local spec="nodeName: \"${1##*-}\", terminationGracePeriodSeconds: 1, $containers"
    cat <<END
{apiVersion: v1, kind: Pod, metadata: {name: named-$1}, spec: {serviceAccountName: robot, $spec}}
---
{apiVersion: v1, kind: Pod, metadata: {name: plain-$1}, spec: {$spec}}
END
}
token_of() { "$old" exec "$1" -- sh -c "[ ! -e $token_file ] || cat $token_file"; }
# check_token WHAT TOKEN: each server must take the token for that of the account.
check_token() {
    local name
    for name in a b c; do
        curl -s --noproxy '*' -H "Authorization: Bearer $2" "http://${address[$name]}/api/v1/secrets" |
            grep system:serviceaccount:default:robot >/dev/null || fail "server $name does not know $1"
    done
}

# check_accounts STAGE-NODE: starts two pods on the node, and checks the pods of all stages so far.
check_accounts() {
    local stage token
    "$old" apply -f - >/dev/null 2>&1 <<<'{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}, imagePullSecrets: [{name: login}]}' ||
        fail 'cannot apply the account'
    account_stages+=("$1")
    for stage in "${account_stages[@]}"; do
        account_pods "$stage" | "$old" apply -f - >/dev/null || fail "cannot apply the pods of $stage"
        until_true 60 "pod named-$stage runs" has_phase "named-$stage" Running
        until_true 60 "pod plain-$stage runs" has_phase "plain-$stage" Running
        token=$(token_of "plain-$stage")
        [ -z "$token" ] || fail "pod plain-$stage has a token"
        token=$(token_of "named-$stage")
        check_token "the token of pod named-$stage" "$token"
    done
    check_token 'the token from before the upgrade' "${first_token:=$token}"
}
