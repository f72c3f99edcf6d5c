// Package watermark has the default of the low watermark, which the configuration and the runtime share. Its
// functions are pure.
package watermark
