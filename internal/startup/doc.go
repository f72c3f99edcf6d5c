// Package startup lets package instance pass settings to magne.Start that are not part of the
// released API.
package startup
