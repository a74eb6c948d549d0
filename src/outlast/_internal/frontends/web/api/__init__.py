"""The web page's HTTP API. It has one router for labs, and one for drills, jobs and runs."""
