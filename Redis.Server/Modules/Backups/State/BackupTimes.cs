using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// When the cluster was last backed up, and which node is at it: so that one does it, whichever are up. Part of the
/// replicated state.
/// </summary>
internal sealed class BackupTimes(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-backup";

    // Who is silent for so long has ended; it says every few seconds that it goes on.
    private const long SilenceMilliseconds = 15_000;

    // The node that made the last one is the next, too, unless it is late by this part of the interval: a directory of
    // its own then has them all.
    private const int LatePart = 10;

    private string _node = "";
    private bool _isRunning;
    private long _heardAt;
    private long _lastAt;

    /// <summary>Cluster time of the last one, in milliseconds; 0: none is known of. Any thread.</summary>
    public long LastAt => Volatile.Read(ref _lastAt);

    /// <summary>Whether a node is to back the cluster up now, or to go on with that.</summary>
    /// <param name="node">Its name.</param>
    /// <param name="interval">Milliseconds from one backup to the next.</param>
    public bool TryBegin(string node, long interval)
    {
        bool isOwn = _node == node;
        long due = _lastAt + interval + (isOwn || _lastAt == 0 ? 0 : interval / LatePart);
        bool isTaken = _isRunning && !isOwn && context.Now - _heardAt < SilenceMilliseconds;
        if (isTaken || context.Now < due)
            return false;

        (_node, _isRunning, _heardAt) = (node, true, context.Now);
        return true;
    }

    /// <summary>There is one as of now.</summary>
    public void Done()
    {
        _isRunning = false;
        Volatile.Write(ref _lastAt, context.Now);
    }

    public void Save(RdbExtras extras)
    {
        if (_node.Length > 0 || _lastAt > 0)
        {
            extras.Add(Field, Encoding.Latin1.GetBytes(string.Create(CultureInfo.InvariantCulture,
                $"{_lastAt} {_heardAt} {(_isRunning ? 1 : 0)} {_node}")));
        }
    }

    public void Restore(RdbExtras extras)
    {
        string text = extras.Find(Field) is { } bytes ? Encoding.Latin1.GetString(bytes) : "0 0 0 ";
        if (text.Split(' ') is not [var last, var heard, var running, var node])
            throw new FormatException($"'{text}' does not say when the cluster was backed up");

        (_node, _isRunning, _heardAt) = (node, running == "1", Parse(heard));
        Volatile.Write(ref _lastAt, Parse(last));

        static long Parse(string number) => long.Parse(number, NumberStyles.None, CultureInfo.InvariantCulture);
    }
}
