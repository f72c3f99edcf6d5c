package jobrecord

// MaxProgress is how many bytes of a progress message a record keeps.
const MaxProgress = 1 << 10
