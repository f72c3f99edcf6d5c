// Package startup lets the packages instance and magnetest pass settings to magne.Start that are not part of the
// released API.
package startup
