package engine

import "time"

// SetClock shifts the engine's clock by d, as if the system clock had been wrong at Open and was
// corrected afterwards.
func (e *Engine) SetClock(d time.Duration) { e.began += d.Microseconds() }

// Alarms returns how often the expiry timer of a queue has fired.
func (e *Engine) Alarms(queue string) int {
	q, _ := loadTable(&e.table).Queue(queue)
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.timer.fired
}
