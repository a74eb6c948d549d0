title: A primary that is cut off, in both directions and in one
