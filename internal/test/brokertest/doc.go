// Package brokertest holds the conformance tests that every implementation of package broker must
// pass. A test of the implementation calls [Run]:
//
//	func TestConformance(t *testing.T) {
//		brokertest.Run(t, brokertest.Features{Durable: true}, func(t *testing.T) broker.Dialer {
//			return amqp.Dialer{URL: testenv.RabbitMQ(t)}
//		})
//	}
//
// The tests create queues with unique names and leave them empty. They never sleep. To show that
// something does not happen, they wait for a later event that rules it out.
package brokertest
