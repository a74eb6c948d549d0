title: "All members of a replicated log lost one by one, and back: nothing lost, writable within 10 s"
