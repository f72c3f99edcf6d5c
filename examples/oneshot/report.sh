#!/bin/sh
# A task that reports a directory's disk usage. It needs no queue library.
#
# stdin: {"args":["DIRECTORY","TARGET"]}. Environment: MAGNE_TASK, MAGNE_TASK_ID,
# MAGNE_ATTEMPT, MAGNE_QUEUE, MAGNE_HDR_*; the same as JSON on fd 3.
# Exit status: 0 success, 75 retry later, 65 or 78 do not retry, any other a failed attempt.
set -eu
strings=$(sed -n 's/.*"args":\[\([^]]*\)\].*/\1/p') # with jq: jq -r '.args[]'
directory=$(printf '%s' "$strings" | cut -d '"' -f 2)
target=$(printf '%s' "$strings" | cut -d '"' -f 4)
if [ ! -d "$directory" ]; then
    echo "no directory $directory" >&2 # becomes the reason in the dead letter
    exit 65
fi
du -sk "$directory" >"$target.$$" || exit 75
mv "$target.$$" "$target"
echo "attempt $MAGNE_ATTEMPT of $MAGNE_TASK is done" # appears in the instance's log
