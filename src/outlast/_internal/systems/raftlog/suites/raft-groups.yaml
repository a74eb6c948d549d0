title: Check that a consumer group reads each message once across repeated leader failures
