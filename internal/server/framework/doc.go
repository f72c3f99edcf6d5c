// Package framework makes a configuration for the application of another framework, Celery
// or Dramatiq: it asks the application for its broker, queues and settings, and says the same
// as a magne.yaml.
package framework
