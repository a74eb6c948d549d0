"""Each module defines one dashboard; ``catalogue`` lists them."""
