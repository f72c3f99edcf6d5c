package wire

// This file defines the methods of the AMQP specification (amqp0-9-1.stripped.extended.xml in
// amqp091-go). The fields of each struct are the method's arguments in wire order. Reserved arguments
// are blank fields.

// LongString is a string argument that is encoded with a 32-bit length. A plain string is encoded
// with an 8-bit length.
type LongString string

// methods holds one value of every method type, for looking up a method by its ids.
var methods = []Method{
	new(ConnectionStart), new(ConnectionStartOk), new(ConnectionSecure), new(ConnectionSecureOk),
	new(ConnectionTune), new(ConnectionTuneOk), new(ConnectionOpen), new(ConnectionOpenOk),
	new(ConnectionClose), new(ConnectionCloseOk), new(ConnectionBlocked), new(ConnectionUnblocked),
	new(ConnectionUpdateSecret), new(ConnectionUpdateSecretOk),
	new(ChannelOpen), new(ChannelOpenOk), new(ChannelFlow), new(ChannelFlowOk), new(ChannelClose),
	new(ChannelCloseOk),
	new(ExchangeDeclare), new(ExchangeDeclareOk), new(ExchangeDelete), new(ExchangeDeleteOk),
	new(ExchangeBind), new(ExchangeBindOk), new(ExchangeUnbind), new(ExchangeUnbindOk),
	new(QueueDeclare), new(QueueDeclareOk), new(QueueBind), new(QueueBindOk), new(QueueUnbind),
	new(QueueUnbindOk), new(QueuePurge), new(QueuePurgeOk), new(QueueDelete), new(QueueDeleteOk),
	new(BasicQos), new(BasicQosOk), new(BasicConsume), new(BasicConsumeOk), new(BasicCancel),
	new(BasicCancelOk), new(BasicPublish), new(BasicReturn), new(BasicDeliver), new(BasicGet),
	new(BasicGetOk), new(BasicGetEmpty), new(BasicAck), new(BasicReject), new(BasicRecoverAsync),
	new(BasicRecover), new(BasicRecoverOk), new(BasicNack),
	new(TxSelect), new(TxSelectOk), new(TxCommit), new(TxCommitOk), new(TxRollback),
	new(TxRollbackOk),
	new(ConfirmSelect), new(ConfirmSelectOk),
}

// ConnectionStart is connection.start, from the server. The reply is ConnectionStartOk.
type ConnectionStart struct {
	VersionMajor     uint8
	VersionMinor     uint8
	ServerProperties Table
	Mechanisms       LongString
	Locales          LongString
}

func (*ConnectionStart) spec() spec { return spec{10, 10, "connection.start"} }

// ConnectionStartOk is connection.start-ok, from the client.
type ConnectionStartOk struct {
	ClientProperties Table
	Mechanism        string
	Response         LongString
	Locale           string
}

func (*ConnectionStartOk) spec() spec { return spec{10, 11, "connection.start-ok"} }

// ConnectionSecure is connection.secure, from the server. The reply is ConnectionSecureOk.
type ConnectionSecure struct {
	Challenge LongString
}

func (*ConnectionSecure) spec() spec { return spec{10, 20, "connection.secure"} }

// ConnectionSecureOk is connection.secure-ok, from the client.
type ConnectionSecureOk struct {
	Response LongString
}

func (*ConnectionSecureOk) spec() spec { return spec{10, 21, "connection.secure-ok"} }

// ConnectionTune is connection.tune, from the server. The reply is ConnectionTuneOk.
type ConnectionTune struct {
	ChannelMax uint16
	FrameMax   uint32
	Heartbeat  uint16
}

func (*ConnectionTune) spec() spec { return spec{10, 30, "connection.tune"} }

// ConnectionTuneOk is connection.tune-ok, from the client.
type ConnectionTuneOk struct {
	ChannelMax uint16
	FrameMax   uint32
	Heartbeat  uint16
}

func (*ConnectionTuneOk) spec() spec { return spec{10, 31, "connection.tune-ok"} }

// ConnectionOpen is connection.open, from the client. The reply is ConnectionOpenOk.
type ConnectionOpen struct {
	VirtualHost string
	_           string
	_           bool
}

func (*ConnectionOpen) spec() spec { return spec{10, 40, "connection.open"} }

// ConnectionOpenOk is connection.open-ok, from the server.
type ConnectionOpenOk struct {
	_ string
}

func (*ConnectionOpenOk) spec() spec { return spec{10, 41, "connection.open-ok"} }

// ConnectionClose is connection.close, from either side. The reply is ConnectionCloseOk.
type ConnectionClose struct {
	ReplyCode uint16
	ReplyText string
	ClassID   uint16
	MethodID  uint16
}

func (*ConnectionClose) spec() spec { return spec{10, 50, "connection.close"} }

// ConnectionCloseOk is connection.close-ok, from either side.
type ConnectionCloseOk struct{}

func (*ConnectionCloseOk) spec() spec { return spec{10, 51, "connection.close-ok"} }

// ConnectionBlocked is connection.blocked, from either side.
type ConnectionBlocked struct {
	Reason string
}

func (*ConnectionBlocked) spec() spec { return spec{10, 60, "connection.blocked"} }

// ConnectionUnblocked is connection.unblocked, from either side.
type ConnectionUnblocked struct{}

func (*ConnectionUnblocked) spec() spec { return spec{10, 61, "connection.unblocked"} }

// ConnectionUpdateSecret is connection.update-secret, from the client. The reply is
// ConnectionUpdateSecretOk.
type ConnectionUpdateSecret struct {
	NewSecret LongString
	Reason    string
}

func (*ConnectionUpdateSecret) spec() spec { return spec{10, 70, "connection.update-secret"} }

// ConnectionUpdateSecretOk is connection.update-secret-ok, from the server.
type ConnectionUpdateSecretOk struct{}

func (*ConnectionUpdateSecretOk) spec() spec { return spec{10, 71, "connection.update-secret-ok"} }

// ChannelOpen is channel.open, from the client. The reply is ChannelOpenOk.
type ChannelOpen struct {
	_ string
}

func (*ChannelOpen) spec() spec { return spec{20, 10, "channel.open"} }

// ChannelOpenOk is channel.open-ok, from the server.
type ChannelOpenOk struct {
	_ LongString
}

func (*ChannelOpenOk) spec() spec { return spec{20, 11, "channel.open-ok"} }

// ChannelFlow is channel.flow, from either side. The reply is ChannelFlowOk.
type ChannelFlow struct {
	Active bool
}

func (*ChannelFlow) spec() spec { return spec{20, 20, "channel.flow"} }

// ChannelFlowOk is channel.flow-ok, from either side.
type ChannelFlowOk struct {
	Active bool
}

func (*ChannelFlowOk) spec() spec { return spec{20, 21, "channel.flow-ok"} }

// ChannelClose is channel.close, from either side. The reply is ChannelCloseOk.
type ChannelClose struct {
	ReplyCode uint16
	ReplyText string
	ClassID   uint16
	MethodID  uint16
}

func (*ChannelClose) spec() spec { return spec{20, 40, "channel.close"} }

// ChannelCloseOk is channel.close-ok, from either side.
type ChannelCloseOk struct{}

func (*ChannelCloseOk) spec() spec { return spec{20, 41, "channel.close-ok"} }

// ExchangeDeclare is exchange.declare, from the client. The reply is ExchangeDeclareOk.
type ExchangeDeclare struct {
	_          uint16
	Exchange   string
	Type       string
	Passive    bool
	Durable    bool
	AutoDelete bool
	Internal   bool
	NoWait     bool
	Arguments  Table
}

func (*ExchangeDeclare) spec() spec { return spec{40, 10, "exchange.declare"} }

// ExchangeDeclareOk is exchange.declare-ok, from the server.
type ExchangeDeclareOk struct{}

func (*ExchangeDeclareOk) spec() spec { return spec{40, 11, "exchange.declare-ok"} }

// ExchangeDelete is exchange.delete, from the client. The reply is ExchangeDeleteOk.
type ExchangeDelete struct {
	_        uint16
	Exchange string
	IfUnused bool
	NoWait   bool
}

func (*ExchangeDelete) spec() spec { return spec{40, 20, "exchange.delete"} }

// ExchangeDeleteOk is exchange.delete-ok, from the server.
type ExchangeDeleteOk struct{}

func (*ExchangeDeleteOk) spec() spec { return spec{40, 21, "exchange.delete-ok"} }

// ExchangeBind is exchange.bind, from the client. The reply is ExchangeBindOk.
type ExchangeBind struct {
	_           uint16
	Destination string
	Source      string
	RoutingKey  string
	NoWait      bool
	Arguments   Table
}

func (*ExchangeBind) spec() spec { return spec{40, 30, "exchange.bind"} }

// ExchangeBindOk is exchange.bind-ok, from the server.
type ExchangeBindOk struct{}

func (*ExchangeBindOk) spec() spec { return spec{40, 31, "exchange.bind-ok"} }

// ExchangeUnbind is exchange.unbind, from the client. The reply is ExchangeUnbindOk.
type ExchangeUnbind struct {
	_           uint16
	Destination string
	Source      string
	RoutingKey  string
	NoWait      bool
	Arguments   Table
}

func (*ExchangeUnbind) spec() spec { return spec{40, 40, "exchange.unbind"} }

// ExchangeUnbindOk is exchange.unbind-ok, from the server.
type ExchangeUnbindOk struct{}

func (*ExchangeUnbindOk) spec() spec { return spec{40, 51, "exchange.unbind-ok"} }

// QueueDeclare is queue.declare, from the client. The reply is QueueDeclareOk.
type QueueDeclare struct {
	_          uint16
	Queue      string
	Passive    bool
	Durable    bool
	Exclusive  bool
	AutoDelete bool
	NoWait     bool
	Arguments  Table
}

func (*QueueDeclare) spec() spec { return spec{50, 10, "queue.declare"} }

// QueueDeclareOk is queue.declare-ok, from the server.
type QueueDeclareOk struct {
	Queue         string
	MessageCount  uint32
	ConsumerCount uint32
}

func (*QueueDeclareOk) spec() spec { return spec{50, 11, "queue.declare-ok"} }

// QueueBind is queue.bind, from the client. The reply is QueueBindOk.
type QueueBind struct {
	_          uint16
	Queue      string
	Exchange   string
	RoutingKey string
	NoWait     bool
	Arguments  Table
}

func (*QueueBind) spec() spec { return spec{50, 20, "queue.bind"} }

// QueueBindOk is queue.bind-ok, from the server.
type QueueBindOk struct{}

func (*QueueBindOk) spec() spec { return spec{50, 21, "queue.bind-ok"} }

// QueueUnbind is queue.unbind, from the client. The reply is QueueUnbindOk.
type QueueUnbind struct {
	_          uint16
	Queue      string
	Exchange   string
	RoutingKey string
	Arguments  Table
}

func (*QueueUnbind) spec() spec { return spec{50, 50, "queue.unbind"} }

// QueueUnbindOk is queue.unbind-ok, from the server.
type QueueUnbindOk struct{}

func (*QueueUnbindOk) spec() spec { return spec{50, 51, "queue.unbind-ok"} }

// QueuePurge is queue.purge, from the client. The reply is QueuePurgeOk.
type QueuePurge struct {
	_      uint16
	Queue  string
	NoWait bool
}

func (*QueuePurge) spec() spec { return spec{50, 30, "queue.purge"} }

// QueuePurgeOk is queue.purge-ok, from the server.
type QueuePurgeOk struct {
	MessageCount uint32
}

func (*QueuePurgeOk) spec() spec { return spec{50, 31, "queue.purge-ok"} }

// QueueDelete is queue.delete, from the client. The reply is QueueDeleteOk.
type QueueDelete struct {
	_        uint16
	Queue    string
	IfUnused bool
	IfEmpty  bool
	NoWait   bool
}

func (*QueueDelete) spec() spec { return spec{50, 40, "queue.delete"} }

// QueueDeleteOk is queue.delete-ok, from the server.
type QueueDeleteOk struct {
	MessageCount uint32
}

func (*QueueDeleteOk) spec() spec { return spec{50, 41, "queue.delete-ok"} }

// BasicQos is basic.qos, from the client. The reply is BasicQosOk.
type BasicQos struct {
	PrefetchSize  uint32
	PrefetchCount uint16
	Global        bool
}

func (*BasicQos) spec() spec { return spec{60, 10, "basic.qos"} }

// BasicQosOk is basic.qos-ok, from the server.
type BasicQosOk struct{}

func (*BasicQosOk) spec() spec { return spec{60, 11, "basic.qos-ok"} }

// BasicConsume is basic.consume, from the client. The reply is BasicConsumeOk.
type BasicConsume struct {
	_           uint16
	Queue       string
	ConsumerTag string
	NoLocal     bool
	NoAck       bool
	Exclusive   bool
	NoWait      bool
	Arguments   Table
}

func (*BasicConsume) spec() spec { return spec{60, 20, "basic.consume"} }

// BasicConsumeOk is basic.consume-ok, from the server.
type BasicConsumeOk struct {
	ConsumerTag string
}

func (*BasicConsumeOk) spec() spec { return spec{60, 21, "basic.consume-ok"} }

// BasicCancel is basic.cancel, from either side. The reply is BasicCancelOk.
type BasicCancel struct {
	ConsumerTag string
	NoWait      bool
}

func (*BasicCancel) spec() spec { return spec{60, 30, "basic.cancel"} }

// BasicCancelOk is basic.cancel-ok, from either side.
type BasicCancelOk struct {
	ConsumerTag string
}

func (*BasicCancelOk) spec() spec { return spec{60, 31, "basic.cancel-ok"} }

// BasicPublish is basic.publish, from the client. The message follows it.
type BasicPublish struct {
	_          uint16
	Exchange   string
	RoutingKey string
	Mandatory  bool
	Immediate  bool
}

func (*BasicPublish) spec() spec { return spec{60, 40, "basic.publish"} }

// BasicReturn is basic.return, from the server. The message follows it.
type BasicReturn struct {
	ReplyCode  uint16
	ReplyText  string
	Exchange   string
	RoutingKey string
}

func (*BasicReturn) spec() spec { return spec{60, 50, "basic.return"} }

// BasicDeliver is basic.deliver, from the server. The message follows it.
type BasicDeliver struct {
	ConsumerTag string
	DeliveryTag uint64
	Redelivered bool
	Exchange    string
	RoutingKey  string
}

func (*BasicDeliver) spec() spec { return spec{60, 60, "basic.deliver"} }

// BasicGet is basic.get, from the client. The reply is BasicGetOk or BasicGetEmpty.
type BasicGet struct {
	_     uint16
	Queue string
	NoAck bool
}

func (*BasicGet) spec() spec { return spec{60, 70, "basic.get"} }

// BasicGetOk is basic.get-ok, from the server. The message follows it.
type BasicGetOk struct {
	DeliveryTag  uint64
	Redelivered  bool
	Exchange     string
	RoutingKey   string
	MessageCount uint32
}

func (*BasicGetOk) spec() spec { return spec{60, 71, "basic.get-ok"} }

// BasicGetEmpty is basic.get-empty, from the server.
type BasicGetEmpty struct {
	_ string
}

func (*BasicGetEmpty) spec() spec { return spec{60, 72, "basic.get-empty"} }

// BasicAck is basic.ack, from either side.
type BasicAck struct {
	DeliveryTag uint64
	Multiple    bool
}

func (*BasicAck) spec() spec { return spec{60, 80, "basic.ack"} }

// BasicReject is basic.reject, from the client.
type BasicReject struct {
	DeliveryTag uint64
	Requeue     bool
}

func (*BasicReject) spec() spec { return spec{60, 90, "basic.reject"} }

// BasicRecoverAsync is basic.recover-async, from the client.
type BasicRecoverAsync struct {
	Requeue bool
}

func (*BasicRecoverAsync) spec() spec { return spec{60, 100, "basic.recover-async"} }

// BasicRecover is basic.recover, from the client.
type BasicRecover struct {
	Requeue bool
}

func (*BasicRecover) spec() spec { return spec{60, 110, "basic.recover"} }

// BasicRecoverOk is basic.recover-ok, from the server.
type BasicRecoverOk struct{}

func (*BasicRecoverOk) spec() spec { return spec{60, 111, "basic.recover-ok"} }

// BasicNack is basic.nack, from either side.
type BasicNack struct {
	DeliveryTag uint64
	Multiple    bool
	Requeue     bool
}

func (*BasicNack) spec() spec { return spec{60, 120, "basic.nack"} }

// TxSelect is tx.select, from the client. The reply is TxSelectOk.
type TxSelect struct{}

func (*TxSelect) spec() spec { return spec{90, 10, "tx.select"} }

// TxSelectOk is tx.select-ok, from the server.
type TxSelectOk struct{}

func (*TxSelectOk) spec() spec { return spec{90, 11, "tx.select-ok"} }

// TxCommit is tx.commit, from the client. The reply is TxCommitOk.
type TxCommit struct{}

func (*TxCommit) spec() spec { return spec{90, 20, "tx.commit"} }

// TxCommitOk is tx.commit-ok, from the server.
type TxCommitOk struct{}

func (*TxCommitOk) spec() spec { return spec{90, 21, "tx.commit-ok"} }

// TxRollback is tx.rollback, from the client. The reply is TxRollbackOk.
type TxRollback struct{}

func (*TxRollback) spec() spec { return spec{90, 30, "tx.rollback"} }

// TxRollbackOk is tx.rollback-ok, from the server.
type TxRollbackOk struct{}

func (*TxRollbackOk) spec() spec { return spec{90, 31, "tx.rollback-ok"} }

// ConfirmSelect is confirm.select, from the client. The reply is ConfirmSelectOk.
type ConfirmSelect struct {
	NoWait bool
}

func (*ConfirmSelect) spec() spec { return spec{85, 10, "confirm.select"} }

// ConfirmSelectOk is confirm.select-ok, from the server.
type ConfirmSelectOk struct{}

func (*ConfirmSelectOk) spec() spec { return spec{85, 11, "confirm.select-ok"} }
