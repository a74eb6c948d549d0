title: A consumer group reads each message once while its coordinator, the log's leader, dies again and again
