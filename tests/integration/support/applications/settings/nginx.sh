# A site whose only script runs in php-fpm, on both nodes. No setting names the folder of its orders.
install -d -o www-data /srv/orders
install -D -m 644 /dev/stdin /var/www/shop/index.php <<'END'
<?php
session_start();
$_SESSION['seen'] = 1;
if (isset($_GET['add'])) file_put_contents('/srv/orders/' . basename($_GET['add']), "{$_GET['add']}\n");
array_map('readfile', glob('/srv/orders/*'));
END
rm -f /etc/nginx/sites-enabled/*
cat > /etc/nginx/conf.d/shop.conf <<END
server {
    listen 8080;
    root /var/www/shop;
    index index.php;
    location ~ \.php$ {
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php-fpm.sock;
    }
}
END
systemctl start "$(basename /lib/systemd/system/php*-fpm.service)"
