package supervisor

// Malformed is a message that makes a supervisor panic, to simulate a bug in its own code.
var Malformed any = childUp{}
