package engine

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// The keys under which the topology is stored in the journal. A prefix is followed by the name of the
// queue or exchange, or by a hash of the binding.
const (
	queuePrefix    = "q/"
	exchangePrefix = "x/"
	bindingPrefix  = "b/"
	nextKey        = "next" // the next unused queue id; ids are never reused

	metaVersion = 1 // format version, the first byte of every value
)

// journal writes topology changes to the store's journal. topology.mu protects it.
type journal struct {
	store   *store.Store // nil if the engine is in memory only
	unsaved map[string]*unsavedKey

	reserveUsed int // bytes of keys and values that have been written since the disk became full
}

// reserveForDeclarations is how much of the store's reserved space declarations may use on a full disk. It is
// several times what the delay queues need. A refused declaration closes its connection, so a client that
// declares something after connecting could otherwise not consume the messages that fill the disk.
const reserveForDeclarations = 1 << 20

// journalWrite tracks the journal writes of one topology change, so that the caller can wait until
// they are on disk.
type journalWrite struct {
	what    string // start of the error text, such as "cannot declare queue ..."
	pending sync.WaitGroup

	key  string // journal key of the declaration; "" if nothing was declared
	mark *unsavedKey

	mu  sync.Mutex
	err error
}

// Stored implements store.Waiter.
func (j *journalWrite) Stored(err error) {
	j.fail(err)
	j.pending.Done()
}

func (j *journalWrite) fail(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.err == nil {
		j.err = err
	}
}

// failed reports whether a write has already failed. It does not wait for the disk.
func (j *journalWrite) failed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err != nil
}

// await waits until all writes are on disk and returns the first error as an AMQP error. j may be
// nil.
func (j *journalWrite) await() error {
	if j == nil {
		return nil
	}
	j.pending.Wait()
	return storeError(j.what, j.err)
}

func (jr *journal) put(key string, value []byte, j *journalWrite) {
	if jr.store == nil {
		return
	}
	j.pending.Add(1)
	err := jr.store.PutMeta(key, value, j)
	used := jr.reserveUsed + len(key) + len(value)
	switch {
	case err == nil:
		jr.reserveUsed = 0
	case errors.Is(err, store.ErrFull) && used <= reserveForDeclarations:
		jr.reserveUsed = used
		err = jr.store.PutMetaInReserve(key, value, j)
	}
	if err != nil {
		j.Stored(err)
	}
}

func (jr *journal) delete(key string, j *journalWrite) {
	if jr.store == nil {
		return
	}
	j.pending.Add(1)
	if err := jr.store.DeleteMeta(key, j); err != nil {
		j.Stored(err)
		return
	}
	delete(jr.unsaved, key)
}

// unsavedKey marks a declaration that is in the topology but may not be on disk yet. Repeating such a
// declaration writes it again, so that the client never gets a reply before it is on disk.
type unsavedKey struct {
	last *journalWrite // the most recent write of the key
}

// declare writes a declaration to the journal and marks its key as unsaved.
func (jr *journal) declare(key string, value []byte, j *journalWrite) {
	if jr.store == nil {
		return
	}
	jr.put(key, value, j)
	if j.failed() {
		return // the store rejected the write, so nothing has changed
	}
	mark := jr.unsaved[key]
	if mark == nil {
		mark = &unsavedKey{}
		jr.unsaved[key] = mark
	}
	mark.last = j
	j.key = key
	j.mark = mark
}

// awaitJournal waits for the writes of j and, if they succeed, clears the key's unsaved mark. If they
// fail, it keeps the mark and calls undo while holding tp.mu, unless the same declaration has been
// written again since.
func (tp *topology) awaitJournal(j *journalWrite, undo func()) error {
	err := j.await()
	if j == nil || j.mark == nil {
		return err
	}
	tp.mu.Lock()
	defer tp.mu.Unlock()
	switch {
	case tp.journal.unsaved[j.key] != j.mark: // another call has saved or deleted the key
	case err == nil:
		delete(tp.journal.unsaved, j.key)
	case j.mark.last == j && undo != nil:
		undo()
	}
	return err
}

func queueKey(name string) string    { return queuePrefix + name }
func exchangeKey(name string) string { return exchangePrefix + name }

func bindingKey(b routing.Binding) string {
	h := sha256.Sum256(encodeBinding(b))
	return bindingPrefix + hex.EncodeToString(h[:])
}

func (jr *journal) putQueue(q *Queue, j *journalWrite) {
	jr.put(nextKey, binary.BigEndian.AppendUint32([]byte{metaVersion}, q.id+uint32(len(q.byPriority))), j)
	v := appendFlags([]byte{metaVersion}, q.autoDelete)
	v = binary.BigEndian.AppendUint32(v, q.id)
	v = binary.BigEndian.AppendUint16(v, uint16(len(q.byPriority)))
	jr.declare(queueKey(q.name), appendArgs(v, q.args), j)
}

func (jr *journal) putExchange(x ExchangeSpec, j *journalWrite) {
	v := appendFlags([]byte{metaVersion}, x.AutoDelete, x.Internal)
	v = appendString(v, x.Type)
	jr.declare(exchangeKey(x.Name), appendArgs(v, x.Args), j)
}

func (jr *journal) putBinding(b routing.Binding, j *journalWrite) {
	jr.declare(bindingKey(b), encodeBinding(b), j)
}

func encodeBinding(b routing.Binding) []byte {
	v := appendFlags([]byte{metaVersion}, b.ToExchange)
	v = appendString(v, b.Source)
	v = appendString(v, b.Destination)
	v = appendString(v, b.Key)
	return appendArgs(v, b.Args)
}

func appendFlags(dst []byte, flags ...bool) []byte {
	var b byte
	for i, f := range flags {
		if f {
			b |= 1 << i
		}
	}
	return append(dst, b)
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// appendArgs appends the encoded arguments. They have no length prefix, so they must be the last part
// of a value.
func appendArgs(dst []byte, args wire.Table) []byte {
	dst, err := wire.AppendTable(dst, args)
	if err != nil {
		panic(err) // arguments that were parsed can always be encoded
	}
	return dst
}

var errMeta = errors.New("the value is malformed or was written by another version")

// metaReader decodes a journal value. After an error, its methods return zero values.
type metaReader struct {
	rest []byte
	err  error
}

func readMeta(value []byte) *metaReader {
	m := &metaReader{rest: value}
	if m.byte() != metaVersion {
		m.err = errMeta
	}
	return m
}

func (m *metaReader) bytes(n uint64) []byte {
	if m.err != nil || n > uint64(len(m.rest)) {
		m.err = errMeta
		return make([]byte, 8)[:min(n, 8)]
	}
	b := m.rest[:n]
	m.rest = m.rest[n:]
	return b
}

func (m *metaReader) byte() byte              { return m.bytes(1)[0] }
func (m *metaReader) flag(b byte, i int) bool { return b>>i&1 != 0 }
func (m *metaReader) uint32() uint32          { return binary.BigEndian.Uint32(m.bytes(4)) }
func (m *metaReader) uint16() uint16          { return binary.BigEndian.Uint16(m.bytes(2)) }

func (m *metaReader) string() string {
	n, used := binary.Uvarint(m.rest)
	if used <= 0 {
		m.err = errMeta
		return ""
	}
	m.bytes(uint64(used))
	if n > uint64(len(m.rest)) {
		m.err = errMeta
		return ""
	}
	return string(m.bytes(n))
}

func (m *metaReader) args() wire.Table {
	if m.err != nil || len(m.rest) == 0 {
		return nil
	}
	t, err := wire.ParseTable(m.rest)
	if err != nil {
		m.err = err
	}
	return t
}

// restore applies one journal entry to the topology during recovery. Bindings are only collected,
// because their queues and exchanges may not have been restored yet.
func (x *index) restore(key string, value []byte) error {
	m := readMeta(value)
	e := x.e
	name := key
	switch {
	case key == nextKey:
		e.nextID = max(e.nextID, m.uint32())
	case strings.HasPrefix(key, queuePrefix):
		return e.restoreQueue(name[len(queuePrefix):], m)
	case strings.HasPrefix(key, exchangePrefix):
		flags := m.byte()
		s := ExchangeSpec{Name: name[len(exchangePrefix):], Durable: true, AutoDelete: m.flag(flags, 0), Internal: m.flag(flags, 1)}
		s.Type = m.string()
		s.Args = m.args()
		if m.err == nil {
			var t *routing.Table[*Queue]
			t, _, m.err = loadTable(&e.table).Declare(s)
			e.table.Store(t)
		}
	case strings.HasPrefix(key, bindingPrefix):
		b := routing.Binding{ToExchange: m.flag(m.byte(), 0)}
		b.Source = m.string()
		b.Destination = m.string()
		b.Key = m.string()
		b.Args = m.args()
		x.bindings = append(x.bindings, b)
	default:
		return fmt.Errorf("engine: unknown key %q in the journal", key)
	}
	if m.err != nil {
		return fmt.Errorf("engine: key %q in the journal: %w", key, m.err)
	}
	return nil
}

func (tp *topology) restoreQueue(name string, m *metaReader) error {
	d := queueargs.Declaration{Name: name, Durable: true}
	d.AutoDelete = m.flag(m.byte(), 0)
	id := m.uint32()
	priorities := m.uint16()
	d.Args = m.args()
	if m.err != nil {
		return fmt.Errorf("engine: queue %q in the journal: %w", name, m.err)
	}
	policy, err := queueargs.Declare(d)
	if err != nil {
		return fmt.Errorf("engine: queue %q in the journal: %w", name, err)
	}
	set := settingsOf(policy)
	set.priorities = int(priorities)
	q := newQueue(tp.e, id, d, set)
	tp.indexQueue(q)
	tp.nextID = max(tp.nextID, id+uint32(priorities))
	tp.table.Store(loadTable(&tp.table).AddQueue(name, q, true))
	return nil
}

// QueueNames returns the names of a journal's queues by their ids. A queue has one id for each priority.
func QueueNames(journal map[string][]byte) map[uint32]string {
	names := map[uint32]string{}
	for key, value := range journal {
		name, isQueue := strings.CutPrefix(key, queuePrefix)
		if !isQueue {
			continue
		}
		m := readMeta(value)
		m.byte() // the flags
		id := m.uint32()
		for i := range uint32(m.uint16()) {
			names[id+i] = name
		}
	}
	return names
}
