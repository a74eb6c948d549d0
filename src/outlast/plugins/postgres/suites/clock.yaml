title: Wall clocks that jump decide nothing
