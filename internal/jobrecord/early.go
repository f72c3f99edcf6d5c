package jobrecord

import "time"

// EarlyClaimLife is how long after an early claim its job may still be given to a worker. The claim is undone
// afterwards. Other instances rely on this limit when they answer a cancellation or a replacement.
const EarlyClaimLife = 250 * time.Millisecond
