package dlq

import "fmt"

// KeepsDeliveryCounts reports whether a broker is RabbitMQ 4.3 or later. There, a message that has exceeded the
// delivery limit of its queue keeps its count as a dead letter.
func KeepsDeliveryCounts(product, version string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // a part that is not a number counts as 0
	return product == "RabbitMQ" && (major > 4 || major == 4 && minor >= 3)
}
