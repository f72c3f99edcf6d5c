//go:build race

package instance

// Race reports whether the test binary was built with the race detector. If so, magne-actors is too.
const Race = true
