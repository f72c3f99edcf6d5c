package engine

import (
	"bytes"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// The headers in which a publisher lists additional routing keys. The BCC header is removed before
// delivery.
const (
	ccHeader  = "CC"
	bccHeader = "BCC"
)

// parseExtraKeys reads the additional routing keys from the CC and BCC headers.
func (in *inbound) parseExtraKeys() error {
	if !bytes.Contains(in.headers, []byte(ccHeader)) { // "CC" is part of "BCC", so this rules out both
		return nil
	}
	for _, name := range []string{ccHeader, bccHeader} {
		v, ok := wire.FindField(in.headers, name)
		if !ok {
			continue
		}
		keys, ok := v.([]any)
		if !ok {
			return errorf(wire.CodePreconditionFailed,
				"invalid message: {unacceptable_type_in_header,\"%s\",%s}", name, wire.TypeName(v))
		}
		in.extraKeys = appendStrings(in.extraKeys, keys)
		in.hasBCC = in.hasBCC || name == bccHeader
	}
	return nil
}

func appendStrings(dst []string, values []any) []string {
	for _, v := range values {
		if s, ok := v.(string); ok {
			dst = append(dst, s)
		}
	}
	return dst
}

// extraKeysOf returns the CC and BCC routing keys of an enqueued message, and whether it has a BCC
// header.
func extraKeysOf(props []byte) (keys []string, hasBCC bool) {
	if !bytes.Contains(props, []byte(ccHeader)) {
		return nil, false
	}
	view, err := wire.ViewProperties(props)
	if err != nil {
		return nil, false
	}
	in := inbound{headers: view.Headers}
	_ = in.parseExtraKeys() // the headers were validated when the message was published
	return in.extraKeys, in.hasBCC
}

// withoutBCC returns the properties without the BCC header. The header is kept while the message is
// in a queue, because a dead letter is routed by those keys again.
func withoutBCC(props []byte) []byte {
	return editHeaders(props, func(h wire.Table) { delete(h, bccHeader) })
}

// withDeliveryCount sets x-delivery-count, the header in which quorum queues report how often a
// message was requeued.
func withDeliveryCount(props []byte, n uint32) []byte {
	return editHeaders(props, func(h wire.Table) { h["x-delivery-count"] = int64(n) })
}

// editHeaders returns a copy of the encoded properties with the headers changed by edit. It returns
// props unchanged if the result cannot be encoded.
func editHeaders(props []byte, edit func(wire.Table)) []byte {
	p, err := wire.ParseProperties(props)
	if err != nil {
		return props // cannot happen: the properties were parsed at publish time
	}
	if p.Headers == nil {
		p.Headers = wire.Table{}
		p.Present |= wire.PropHeaders
	}
	edit(p.Headers)
	raw, err := p.AppendRaw(nil)
	if err != nil {
		return props
	}
	return raw
}
