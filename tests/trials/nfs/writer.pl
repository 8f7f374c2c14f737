# Adds records to a file, and names each on the machine's console once it is synced. After ten records it goes on only while /run/busy
# exists, because a busy writer would repair what another machine's late write has destroyed.
use strict;
use warnings;
use Fcntl qw(O_CREAT O_WRONLY SEEK_END);
use IO::Handle;

sysopen my $file, $ARGV[0], O_WRONLY | O_CREAT or die $!;
sysseek $file, 0, SEEK_END or die $!;
open my $console, '>', '/dev/console' or die $!;
my $writer = int rand 1e9;
my $count = 0;
while (1) {
    if ($count < 10 || -e '/run/busy') {
        my $record = sprintf "record-%09d-%06d\n", $writer, ++$count;
        syswrite($file, $record) == length $record or die $!;
        $file->sync or die $!;
        syswrite $console, "synced $record";
    }
    select undef, undef, undef, 0.2;
}
