// Package private keeps applications from calling the exported functions that only the runtime needs.
package private
