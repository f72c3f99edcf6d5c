# See TestJobsFromTasks.
. ../../../../sdk/sh/magne-worker.sh

relay() {
    IFS='"' read -r _ _ _ queue _ name _ || :
    id=${MAGNE_TASK_HEADER#*\"magne-id\":\"}
    echo "I am ${id%%\"*}"
    magne_send_job -q "$queue" first 'a "b" \ ü	<

'
    [ "$name" != fail ] || return 65
    magne_send_job -q "$queue" -d 1 -j "$name" 1
}
magne_task relay
magne_run
