// Package job says what a message may ask of whoever runs it, beside the function and its
// arguments, and what the answer to its caller looks like. docs/publishing.md has it for those who send.
//
// What an instance may overlook is an AMQP property or a header of its own. What it must not
// overlook is also named in [HeaderNeeds], and the message has the content type [ContentType]:
// releases that do not know the header refuse that, and keep the message as a dead letter.
//
// [Publication] makes the message, for applications and tasks alike, and [Next] the step of a
// chain that follows it. Nothing here blocks or keeps anything.
package job
