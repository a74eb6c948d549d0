# Patroni as in the package's README.Debian: patroni@15-main, asynchronous, with pg_rewind.
printf 'etcd3:\n  hosts: 192.0.2.11:2379,192.0.2.12:2379,192.0.2.13:2379\n' > /etc/patroni/dcs.yml
sed -i -e '/^#.*host  *all  *all  *@NETWORK@/s/^#//' -e "s/\"rep-pass\"/\"$REPLICATION_PASSWORD\"/" \
  -e "s/^      password:\$/      password: \"$SUPERUSER_PASSWORD\"/" /etc/patroni/config.yml.in
# Without a default route, it needs both options.
pg_createconfig_patroni --hostip="$address" --network=192.0.2.0/24 15 main
install -d ~/.config/patroni
ln -s /etc/patroni/15-main.yml ~/.config/patroni/patronictl.yaml
