"""The tests of the Python SDK. In sdk/python, run `python3 -m unittest`, or add a module such as tests.test_jobs."""
