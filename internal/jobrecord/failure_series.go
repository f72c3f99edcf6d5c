package jobrecord

import "math"

const (
	minFailedJobs = 3
	// falseAlarmRate is the accepted probability that so many jobs in a row fail by chance.
	falseAlarmRate = 1e-5
)

// FailuresNeeded returns how many jobs of a task must fail in a row before chance is no explanation, up to most.
// recoveries is the number of successes that directly followed a failure. If jobs fail at random, their share
// equals the failure rate. Unlike that rate, an outage hardly raises it.
func FailuresNeeded(successes, recoveries int64, most int) int {
	if recoveries == 0 {
		return minFailedJobs
	}
	rate := float64(recoveries+1) / float64(successes+2) // stays below 1
	needed := math.Ceil(math.Log(falseAlarmRate) / math.Log(rate))
	return int(min(max(needed, minFailedJobs), float64(most)))
}
