title: Power loss with all that was not fsynced, and a full disk (root)
