sed -i 's/^#write_enable=YES/write_enable=YES/; s/^listen=NO/listen=YES/; s/^listen_ipv6=YES/listen_ipv6=NO/' /etc/vsftpd.conf
useradd --create-home uploader
echo "uploader:$PASSWORD" | chpasswd
