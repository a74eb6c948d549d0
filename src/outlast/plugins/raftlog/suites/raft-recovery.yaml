title: Members that were killed, left behind or restarted come back, and every message with them
