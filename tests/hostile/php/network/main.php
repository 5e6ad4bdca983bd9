<?php
echo @fsockopen('127.0.0.1', @PORT@, $code, $words, 2) ? "connected\n" : "refused\n";
