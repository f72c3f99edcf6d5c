package watermark

// Low returns the default low watermark for fixed watermarks.
func Low(high int) int { return max(0, min((high+1)/2, high-1)) }

// AutomaticLow returns the low watermark for automatic watermarks, which must leave none of the pool's slots idle.
func AutomaticLow(high, slots int, records bool) int {
	low := slots - 1
	if records { // finished jobs count until their outcome is on disk, which may be slow
		low = (high + slots) / 2
	}
	return max(Low(high), min(low, high-1))
}
