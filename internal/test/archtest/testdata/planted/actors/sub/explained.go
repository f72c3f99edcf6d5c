package sub

import "sync"

var counting sync.Mutex // Mutex: held only to add to a number
