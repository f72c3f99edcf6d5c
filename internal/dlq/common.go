package dlq

import "slices"

// Common returns one text for error messages that [Normalize] makes equal. It has placeholders only for the parts
// that differ between them. There must be at least one message.
func Common(messages []string) string {
	shared := variable.FindAllString(messages[0], -1)
	for _, message := range slices.Compact(slices.Clone(messages))[1:] {
		parts := variable.FindAllString(message, -1)
		if len(parts) != len(shared) { // a message itself contains a placeholder
			return Normalize(message)
		}
		for i, part := range parts {
			if part != shared[i] {
				shared[i] = placeholder(part)
			}
		}
	}
	return variable.ReplaceAllStringFunc(messages[0], func(string) string {
		part := shared[0]
		shared = shared[1:]
		return part
	})
}
