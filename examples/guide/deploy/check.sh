magne-actors publish --id old sync 17 >&2
magne-actors job wait old/1 --quiet
