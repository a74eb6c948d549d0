title: Kafka transactions are all or nothing, and transform each message once, while leaders die or are cut off
