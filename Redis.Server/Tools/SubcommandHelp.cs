namespace Redis.Server.Tools;

/// <summary>The text of --help for each subcommand of the program.</summary>
internal static class SubcommandHelp
{
    private const string Access = """

        Connection options, as for redis-cli:
          --user USER             log in as this user
          --password PASSWORD     default: the variable REDISCLI_AUTH
          --tls                   connect with TLS
          --cacert FILE           the authorities to trust, or --cacertdir DIRECTORY; default: those of this machine
          --cert FILE --key FILE  the client's certificate
          --insecure              accept any certificate
        """;

    private const string Moving = """
          --keys-a-second N       move at most this many keys a second
          --dry-run               only show what would move
        """;

    private const string Timeout = """
          --patience SECONDS      end a PROGRAM that does nothing for this long (default: 300)
        """;

    private static readonly Dictionary<string, string> Texts = new(StringComparer.Ordinal)
    {
        ["local-cluster"] = """
            local-cluster [options] [options for every node]

            Runs a cluster on this machine until Ctrl-C.
              --nodes N               nodes in each group, an odd number (default: 3)
              --groups N              groups that share the slots (default: 1)
              --port PORT             port of the first node; the others follow (default: 5001)
              --dir DIRECTORY         where the nodes keep their data (default: ./local-cluster)
            """,
        ["status"] = $"""
            status host:port [options]

            Shows all members of a cluster. The exit code is 0 if it has a leader, and 6 if not.
              --watch                 refresh every second
              --json                  write JSON
              --can-stop              only check that node: exit with 6 if stopping it now would cost the majority
            {Access}
            """,
        ["reshard"] = $"""
            reshard host:port [host:port of a new group ...] [options]

            Moves slots to a group. Without options it finishes the moves that are under way.
              --slots 0-99,200        the slots to move
              --to GROUP              their new group: the start of its id, or the address of one of its nodes
              --back                  undo the moves that are under way
            {Moving}
            {Access}
            """,
        ["rebalance"] = $"""
            rebalance host:port [host:port of a new group ...] [options]

            Spreads the slots evenly over all groups.
              --weight GROUP=1.5      give a group more or fewer slots than the others, which have 1; 0 empties it
            {Moving}
            {Access}
            """,
        ["backup"] = $"""
            backup host:port --to DIRECTORY|PROGRAM [options] | backup list --from DIRECTORY|PROGRAM

            Writes a backup of all groups of a cluster, and checks it.
              --to DIRECTORY|PROGRAM  where backups are kept
              --keep N                delete this cluster's backups but for the newest N (default: keep all)
            {Timeout}
            {Access}
            """,
        ["restore"] = $"""
            restore host:port[,host:port ...] [nodes of the next group ...] --from DIRECTORY|PROGRAM|FILE [options]

            Forms a cluster of these nodes, if they have none, and loads a backup into it.
              --from PLACE            where backups are kept, or the file of one
              --name NAME             the backup to restore (default: the newest)
              --cluster ID            whose backups to use, if there are those of several clusters
              --replace               delete the data that the cluster has
              --dry-run               only check the backup and show what it contains
            {Timeout}
            {Access}
            """,
        ["recover"] = """
            recover --dir DIRECTORY [--yes] [the node's other options]

            Makes a stopped node the only member of its cluster, after a majority was lost for good. Acknowledged writes
            that had not reached this node are lost.
              --dir DIRECTORY         the node's data directory
              --yes                   do not ask for confirmation
            """,
        ["log"] = """
            log show FILE|DIRECTORY... [options] | log verify DIRECTORY [options]

            Reads a node's files and changes nothing. The exit code is 3 if they are damaged.
              show FILE|DIRECTORY...  print the entries of the log, with their times and commands
              --command NAME          only entries with this command
              --grep TEXT             only commands that contain this text, in any case
              verify DIRECTORY        check the metadata, log and snapshot of a data directory
              --dbfilename NAME       the name of the snapshot, if that is not obvious
            """,
    };

    /// <summary>The help that a command line asks for; null if it names no subcommand or asks for none.</summary>
    public static string? Find(IReadOnlyList<string> arguments) =>
        arguments.Count > 0 && Texts.TryGetValue(arguments[0], out string? text)
        && Enumerable.Range(1, arguments.Count - 1).Any(i => arguments[i] is "--help" or "-h"
            && arguments[i - 1] is not ("--password" or "--requirepass" or "--user"))
            ? $"Usage: redis-raft-server {text}"
            : null;
}
