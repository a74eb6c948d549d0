"""The faults that act on something other than a database pod: its node, its pooler or its operator."""
