// Package units reads and writes durations and rates in the forms that people type, such as 1d12h,
// 100/15m and "5 per minute". The configuration and the command line both use it, so that they
// accept the same forms. All its functions are pure.
package units
