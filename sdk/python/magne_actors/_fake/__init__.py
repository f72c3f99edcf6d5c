"""The fake that Jobs.fake and use_fake return for unit tests."""
