"""The web page's HTTP API. It has one router for labs, one for drills, jobs and runs, and one for the session."""
