title: A replicated log whose members are never restarted, and what they would grow by in a day
