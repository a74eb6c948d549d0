title: >-
  Members of a replicated log die or are cut off; what was acknowledged stays, without a majority nothing is
  accepted
