using System.Globalization;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>What backup or restore was asked for.</summary>
/// <param name="Command">Which of the two.</param>
internal sealed record BackupArguments(string Command)
{
    private const string BackupUsage = "use: backup host:port --to DIRECTORY|PROGRAM [--keep 7] " + CommonUsage
        + ", or backup list --from DIRECTORY|PROGRAM";

    private const string RestoreUsage = "use: restore host:port[,host:port ...] [host:port ... of the next group ...] "
        + "--from DIRECTORY|PROGRAM|FILE [--cluster ID] [--name NAME] [--replace] [--dry-run] " + CommonUsage;

    private const string CommonUsage = "[--patience SECONDS] " + AccessArguments.Usage;

    private static readonly TimeSpan UsualPatience = TimeSpan.FromMinutes(5);

    /// <summary>Nodes; for restore a list for each group.</summary>
    public IReadOnlyList<IReadOnlyList<string>> Groups { get; private init; } = [];

    /// <summary>How to log in at all of them.</summary>
    public NodeAccess Access { get; private init; } = NodeAccess.Plain;

    /// <summary>Where backups are: a directory, a program, or the file of one.</summary>
    public string Place { get; private init; } = "";

    /// <summary>How many there are to be; 0: all.</summary>
    public int Keep { get; private init; }

    /// <summary>The one to restore; empty: the newest.</summary>
    public string Name { get; private init; } = "";

    /// <summary>The cluster whose newest backup is to be restored; empty: the only one that can be meant.</summary>
    public string Cluster { get; private init; } = "";

    /// <summary>Whether the backups are only listed.</summary>
    public bool Lists { get; private init; }

    /// <summary>Whether the data that the cluster has may be lost.</summary>
    public bool Replaces { get; private init; }

    /// <summary>Whether it is only checked.</summary>
    public bool IsDryRun { get; private init; }

    /// <summary>How long a program may do nothing.</summary>
    public TimeSpan Patience { get; private init; } = UsualPatience;

    /// <exception cref="ConfigurationException">Something in it is unknown or wrong.</exception>
    public static BackupArguments Parse(string command, IReadOnlyList<string> arguments)
    {
        bool isBackup = command == "backup";
        AccessArguments access = new();
        BackupArguments wanted = new(command) { Lists = isBackup && arguments is ["list", ..] };
        for (int i = wanted.Lists ? 1 : 0; i < arguments.Count; i++)
        {
            string? value = i + 1 < arguments.Count ? arguments[i + 1] : null;
            BackupArguments? next = arguments[i] switch
            {
                "--to" when isBackup && value is not null => wanted with { Place = value },
                "--from" when (!isBackup || wanted.Lists) && value is not null => wanted with { Place = value },
                "--name" when !isBackup && value is not null => wanted with { Name = value },
                "--cluster" when !isBackup && value is not null => wanted with { Cluster = value },
                "--keep" when isBackup && !wanted.Lists && TryNumber(value, out int keep) =>
                    wanted with { Keep = keep },
                "--patience" when TryNumber(value, out int seconds) =>
                    wanted with { Patience = TimeSpan.FromSeconds(seconds) },
                _ => null,
            };
            if (next is not null)
            {
                wanted = next;
                i++;
            }
            else if (arguments[i] == "--replace" && !isBackup)
            {
                wanted = wanted with { Replaces = true };
            }
            else if (arguments[i] == "--dry-run" && !isBackup)
            {
                wanted = wanted with { IsDryRun = true };
            }
            else if (arguments[i].Split(',') is var nodes && nodes.All(node => HostPort.TryParse(node, out _, out _)))
            {
                wanted = wanted with { Groups = [.. wanted.Groups, nodes] };
            }
            else if (!access.TryTake(arguments, ref i))
            {
                throw wanted.Wrong(arguments);
            }
        }

        if (wanted.Place.Length == 0 || (wanted.Groups.Count == 0 && !wanted.IsDryRun && !wanted.Lists))
            throw wanted.Wrong(arguments);

        try
        {
            return wanted with { Access = access.ToAccess() };
        }
        catch (FormatException e)
        {
            throw wanted.Wrong(arguments, e.Message);
        }
    }

    private static bool TryNumber(string? text, out int number) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number) && number > 0;

    private ConfigurationException Wrong(IReadOnlyList<string> arguments, string? reason = null) =>
        new("the command line", 0, $"{Command} {string.Join(' ', arguments)}".TrimEnd(),
            reason ?? (Command == "backup" ? BackupUsage : RestoreUsage));
}
