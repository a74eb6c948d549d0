# Run `outlast assess` in this directory. The shop needs psycopg 3.
cluster: managed
rto: 45s

setup: python3 shop.py migrate
argv: python3 shop.py web
processes:
  worker: python3 shop.py work
http:
  - url: http://localhost:8000/orders
    body: {number: $OUTLAST_REQUEST}
invariants:
  every order is shipped: SELECT bool_and(shipped) FROM orders
