// Package refusal says what a broker's basic.nack proves about a published message.
//
// Package amqp adds [ErrInconclusive] to a refusal unless [IsConclusive] is true. Senders then do not claim that the job
// will not run. Nothing here blocks or has state.
package refusal
