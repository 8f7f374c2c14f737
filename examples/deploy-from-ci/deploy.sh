#!/bin/sh
# Applies a manifest as the login `ci`, and waits for the Deployment `shop`. If its rollout fails, rolls back and exits with 1.
#     deploy.sh FILE        - is standard input
set -eu

ci() { bosun --context ci --namespace shop "$@"; }

# Without a revision, `undo` would go back too far if the manifest has not changed the pod template.
revision='{.metadata.annotations.deployment\.kubernetes\.io/revision}'
before=$(ci get deploy/shop --ignore-not-found -o jsonpath="$revision")

ci apply -f "$1"
ci rollout status deploy/shop --timeout 10m && exit 0
if [ -n "$before" ]; then
    ci rollout undo deploy/shop --to-revision "$before"
    ci rollout status deploy/shop --timeout 10m
fi
exit 1
