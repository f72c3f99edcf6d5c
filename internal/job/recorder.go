package job

// RecorderKey is the context key of a magnetest.Recorder, for magne.From.
type RecorderKey struct{}
