# The task of tasks_test.go, as a shell worker or, with the argument oneshot, as a program for one job.

work() {
    set -- $(sed 's/.*\[\(.*\)\].*/\1/; s/[",]/ /g')
    path=$1 reaction=$2 size=$3 waits=true told=false
    trap 'told=true' TERM
    if [ -e "$path" ]; then waits=false; fi
    echo "attempt ${MAGNE_ATTEMPT:-$MAGNE_TASK_ATTEMPT}" >>"$path"
    while $waits && [ ! -e "$path.go" ]; do
        sleep 0.2 || :
        case $told:$reaction in
        true:returns)
            echo '"partial"' >&4
            return 0
            ;;
        true:raises) return 1 ;;
        true:ignores) waits=false ;;
        esac
    done
    echo finished >>"$path"
    trap '' TERM # the signal may still be on its way to the commands of this script
    printf "\"%${size}s\"" '' | tr ' ' x >&4
}

if [ "${1:-}" = oneshot ]; then
    work
    exit
fi
. "$SDK/sh/magne-worker.sh"
magne_task plain work
magne_run
