"""The API's messages: the modules beside this file are made by the build, see setup.py. No part of the public API."""
