// Package appconfig derives a magne.yaml from an application, so that it runs without a configuration file.
//
// For `magne-actors run PROGRAM`, [Describe] asks a worker program that uses one of our SDKs for its queues and
// settings, and [Program.Document] writes the configuration. The files program*.go do that.
//
// For `magne-actors celery` and `magne-actors dramatiq`, [Ask] reads the application's broker, queues and settings,
// and [Document] writes the configuration. [Options] lists how each of their flags and settings is handled, and
// [Declarations] makes the pools declare their queues as the application does.
package appconfig
