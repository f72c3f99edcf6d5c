#!/usr/bin/env bash
# The oneshot worker that runs in the guest. It uses only builtins, so that it is alone in its cgroup.
set -eu
if [ "$MAGNE_TASK" = allocate ]; then
	printf -v _ '%200000000s' '' # 200 MB
fi
IFS=: read -r _ _ cgroup </proc/self/cgroup
mapfile -t members <"/sys/fs/cgroup$cgroup/cgroup.procs"
printf '{"pid": "%s", "cgroup": "%s", "members": ["%s"], "uid": %d}' $$ "$cgroup" "${members[*]}" $UID >&4
