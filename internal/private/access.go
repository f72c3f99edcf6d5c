package private

// Access is an argument of the functions that only the runtime calls, such as store.Store.Runtime. Other
// modules cannot name this type, so those functions are not part of the released API.
type Access struct{ _ byte }
