package amqp

import "testing"

func TestAWholeDelayQueueIsReadOnlyIfPrioritiesMayMatter(t *testing.T) {
	for _, c := range []struct {
		version  string
		priority uint8
		unread   int
		want     bool
	}{
		{"3.13.7", 9, 1, false},
		{"4.2.5", 4, 1, false},
		{"4.2.5", 5, 1, true},
		{"4.3.5", 0, maxRest, true},
		{"4.3.5", 0, maxRest + 1, false},
		{"4.3.5", 3, maxRest + 1, true},
	} {
		if got := mayHaveOvertaken(c.version, c.priority, c.unread); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
