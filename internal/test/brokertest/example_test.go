package brokertest_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/brokertest"
)

// A broker's own test calls Run with what the broker can do.
func ExampleRun() {
	suite := func(t *testing.T) {
		brokertest.Run(t, brokertest.Features{Credit: 100}, func(*testing.T) broker.Dialer {
			return amqp.Dialer{URL: "amqp://guest:guest@127.0.0.1/"} // in its place, yours
		})
	}
	_ = suite // the body of a TestConformance
}
