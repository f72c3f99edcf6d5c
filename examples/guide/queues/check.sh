# Prints where a job, its child job and a scheduled job run, before and after a third pool is added.
run_jobs() {
  magne-actors publish --wait --id "resize-$1" resize "$1"
  magne-actors job wait "resize-$1/1"
  # The leader knows the schedule only after a worker has started.
  until id=$(magne-actors schedule trigger sweep); do sleep 0.2; done
  magne-actors job wait "$id"
}

run_jobs 7
video=$(sed -n 's/slow:/video:/p' magne.yaml)
echo "$video" >>magne.yaml
magne-actors reload >&2
run_jobs 8
