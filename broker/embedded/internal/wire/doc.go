// Package wire encodes and decodes RabbitMQ's dialect of AMQP 0-9-1: frames, methods, field tables
// and message properties.
//
//	r := wire.NewReader(conn)
//	err := r.ReadProtocolHeader()
//	f, err := r.ReadFrame()
//	m, err := wire.ParseMethod(f.Payload) // if f is a method frame
//	switch m := m.(type) {
//	case *wire.QueueDeclare:
//		out = wire.AppendMethodFrame(out, f.Channel, &wire.QueueDeclareOk{Queue: m.Queue})
//	}
//
// The package uses no goroutines, locks or clocks. Its only I/O is a Reader reading from its
// io.Reader. A Reader or Parser must be used by one goroutine at a time; everything else is safe for
// concurrent use.
//
// Each method is a struct whose fields are its arguments. Methods are encoded and decoded by
// reflection, except for those that occur with every message.
//
// # Guarantees
//
// Input is untrusted. No input can make a parser panic, recurse deeper than MaxTableDepth, or
// allocate more than a small multiple of the input's length. A frame's length is checked against the
// limit before memory is allocated for it. Both missing and leftover bytes are errors.
//
// Invalid input gives a *FrameError, *SyntaxError or *UnknownMethodError. Their Code method returns
// the reply code for connection.close. Their texts include numbers from the input, but never its
// strings.
//
// The results of ParseMethod, ParseTable and ParseProperties share no memory with the input.
// Frame.Payload, ContentHeader.Raw and the slices in a PropertyView do point into it.
//
// The Append functions extend a slice like the built-in append, and parsing their output gives the
// original value. Those that return no error truncate a short string that exceeds the protocol's 255
// bytes, at a character boundary.
package wire
