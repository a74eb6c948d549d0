"""Commands that list, validate, import, install and benchmark."""
