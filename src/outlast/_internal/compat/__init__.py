"""Code that exists only for users of earlier releases. They reach it through ``outlast/moved.txt``."""
