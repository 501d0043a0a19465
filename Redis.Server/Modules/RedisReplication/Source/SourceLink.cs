using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>What the connection to the Redis that is followed is at.</summary>
internal enum SourceLinkState
{
    Connecting,

    /// <summary>A full copy is on its way.</summary>
    Copying,

    /// <summary>Commands come as they happen there.</summary>
    Connected,
}

/// <summary>
/// The leader's connection to the Redis that the cluster follows. To that one it is a replica: it asks for what is
/// missing, puts what comes into the log, and tells how far the cluster has applied it.
/// </summary>
/// <remarks>The protocol: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/</remarks>
internal sealed class SourceLink : IDisposable
{
    // The end of a copy whose length is not known: so many bytes that were announced before it.
    private const int MarkLength = 40;

    // An entry of the log holds both together. A longer transaction comes into it bit by bit.
    private const int LongestTransaction = 64 << 20;
    private const int LongestCommand = 900 << 20;

    // Valkey writes its copy in the newest form that this version reads.
    private const string VersionOfValkey = "9.0.0";

    private static readonly TimeSpan AcknowledgeInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    private readonly FollowedSource _source;
    private readonly string _clusterId;
    private readonly CommandContext _context;
    private readonly SourceIntake _intake;
    private readonly ServerOptions _options;
    private readonly Transport _transport;
    private readonly ILogger _logger;
    private readonly ReplicationInput _input;
    private readonly SendQueue _output;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly Timer _clock;

    /// <param name="source">What is followed, as of everything in the log.</param>
    /// <param name="clusterId">Of the cluster that follows it.</param>
    /// <param name="context">Where its steps are applied.</param>
    /// <param name="intake">How they come into the log.</param>
    /// <param name="transport">The connection; it ends with this.</param>
    /// <param name="options">How to log in.</param>
    /// <param name="logger">Told of copies.</param>
    public SourceLink(FollowedSource source, string clusterId, CommandContext context, SourceIntake intake,
        Transport transport, ServerOptions options, ILogger logger)
    {
        _source = source;
        _clusterId = clusterId;
        _context = context;
        _intake = intake;
        _transport = transport;
        _options = options;
        _logger = logger;
        _input = new ReplicationInput(transport);
        _output = new SendQueue(transport, _ => transport.Shutdown());
        _clock = new Timer(_ => Look(), null, AcknowledgeInterval, AcknowledgeInterval);
    }

    /// <summary>Any thread.</summary>
    public SourceLinkState State { get; private set; }

    /// <summary>Seconds since the source last said anything. Any thread.</summary>
    public long Silence => (Environment.TickCount64 - _input.LastHeard) / 1000;

    /// <summary>Follows the source until the connection ends, or it cannot be followed.</summary>
    /// <exception cref="IOException">Why it goes no further for now.</exception>
    public async Task RunAsync()
    {
        await IntroduceAsync().ConfigureAwait(false);
        bool isKnown = _source.History.Length > 0;
        string answer = await AskAsync(
            "PSYNC", isKnown ? _source.History : "?",
            (isKnown ? _source.Offset + 1 : -1).ToString(CultureInfo.InvariantCulture)).ConfigureAwait(false);
        long offset = _source.Offset;
        switch (answer.Split(' '))
        {
            case ["+FULLRESYNC", var history, _]
                when ReplicaHistory.AreSame(history, _context.ReplicaFeed.Backlog.History):
                await LeaveAsync("it is a replica of this cluster").ConfigureAwait(false);
                break;
            case ["+FULLRESYNC", var history, var start]:
                offset = long.Parse(start, CultureInfo.InvariantCulture);
                await CopyAsync(history, offset).ConfigureAwait(false);
                break;
            case ["+CONTINUE", var history] when history != _source.History:
                await _intake.AddAsync(SourceStep.Renamed, offset, Encoding.ASCII.GetBytes(history))
                    .ConfigureAwait(false);
                break;
            case ["+CONTINUE", ..]:
                break;
            default:
                throw new IOException($"it answered PSYNC with '{answer}'");
        }

        _logger.LogInformation("Following {Host}:{Port} from offset {Offset} on", _source.Host, _source.Port, offset);
        State = SourceLinkState.Connected;
        Acknowledge();
        await FollowAsync(offset).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _clock.Dispose();
        _output.Close();
        _transport.Close();
    }

    private async Task IntroduceAsync()
    {
        ReplicationOptions login = _options.Replication;
        if (login.Password.Length > 0)
        {
            string[] user = login.User.Length > 0 ? [login.User] : [];
            string accepted = await AskAsync(["AUTH", .. user, login.Password]).ConfigureAwait(false);
            if (accepted[0] == '-')
                throw new IOException($"it refuses the login with masteruser and masterauth: {accepted[1..]}");
        }

        string there = await AskAsync("PING").ConfigureAwait(false);
        if (there[0] == '-')
            throw new IOException($"it answered PING with '{there}'"); // NOAUTH, NOPERM, LOADING, …

        // An old source may not know them; then it does without.
        await AskAsync("REPLCONF", "listening-port", _options.Port.ToString(CultureInfo.InvariantCulture))
            .ConfigureAwait(false);
        await AskAsync("REPLCONF", "capa", "eof", "capa", "psync2").ConfigureAwait(false);
        await AskAsync("REPLCONF", "version", VersionOfValkey).ConfigureAwait(false);
        string loop = await AskAsync(ClusterIdentity.Question(_clusterId, _context.ReplicaFeed.Backlog.History))
            .ConfigureAwait(false);
        if (ClusterIdentity.IsLoop(loop))
            await LeaveAsync("it belongs to this cluster, or follows it").ConfigureAwait(false);
    }

    private async Task<string> AskAsync(params IReadOnlyList<string> words)
    {
        Send(words);
        return await _input.ReadLineAsync().ConfigureAwait(false);
    }

    private void Send(params IReadOnlyList<string> words)
    {
        _output.Append(RespClient.Request(words));
        _output.Flush();
    }

    /// <summary>
    /// Brings a full copy into the log, piece by piece. The cluster has it, or refuses it, when this completes.
    /// </summary>
    private async Task CopyAsync(string history, long offset)
    {
        State = SourceLinkState.Copying;
        string announced = await _input.ReadLineAsync().ConfigureAwait(false);
        _logger.LogInformation("Copying all data of {Host}:{Port}", _source.Host, _source.Port);
        await _intake.AddAsync(SourceStep.CopyBegins, offset, default).ConfigureAwait(false);
        if (announced.StartsWith("$EOF:", StringComparison.Ordinal) && announced.Length == 5 + MarkLength)
        {
            await CopyUpToAsync(Encoding.ASCII.GetBytes(announced[5..])).ConfigureAwait(false);
        }
        else if (announced[0] == '$'
            && long.TryParse(announced.AsSpan(1), NumberStyles.None, CultureInfo.InvariantCulture, out long length))
        {
            await CopyAsync(length).ConfigureAwait(false);
        }
        else
        {
            throw new IOException($"it announced its copy with '{announced}'");
        }

        await _intake.AddAsync(SourceStep.CopyEnds, offset, Encoding.ASCII.GetBytes(history)).ConfigureAwait(false);
        await _intake.SettledAsync().ConfigureAwait(false);
        if (_context.Following.Source is not { Refusal: "" })
            throw new IOException("it has data that this server does not support");

        _logger.LogInformation("The copy of {Host}:{Port} is complete: {Keys} keys", _source.Host, _source.Port,
            _context.Databases.Count);
    }

    private async Task CopyAsync(long length)
    {
        while (length > 0)
        {
            if (_input.Unread.IsEmpty)
                await _input.ReceiveAsync().ConfigureAwait(false);

            int count = (int)Math.Min(length, _input.Unread.Length);
            await CopyPieceAsync(count).ConfigureAwait(false);
            length -= count;
        }
    }

    /// <summary>Nothing comes behind the mark before the copy has been acknowledged.</summary>
    private async Task CopyUpToAsync(ReadOnlyMemory<byte> mark)
    {
        while (!_input.Unread.Span.EndsWith(mark.Span))
        {
            await CopyPieceAsync(Math.Max(0, _input.Unread.Length - MarkLength)).ConfigureAwait(false);
            await _input.ReceiveAsync().ConfigureAwait(false);
        }

        await CopyPieceAsync(_input.Unread.Length - MarkLength).ConfigureAwait(false);
        _input.Take(MarkLength);
    }

    private async Task CopyPieceAsync(int length)
    {
        while (_context.Replacement.Copy is { IsFull: true })
            await Task.Delay(Pause).ConfigureAwait(false);

        if (_context.Replacement.Copy?.Refusal is { } refusal)
            await RefuseAsync(refusal).ConfigureAwait(false);

        if (length > 0)
        {
            await _intake.AddAsync(SourceStep.CopyPiece, 0, _input.Unread[..length]).ConfigureAwait(false);
            _input.Take(length);
        }
    }

    /// <summary>Brings the commands into the log as they come, each transaction in one piece.</summary>
    private async Task FollowAsync(long offset)
    {
        int database = _context.Following.Source?.Database ?? 0;
        int read = 0;
        bool isInTransaction = false;
        while (true)
        {
            int whole = 0;
            bool isAsked = false;
            string? refusal = null;
            while (refusal is null && whole < LongestTransaction
                && _parser.Parse(_input.Unread.Span[read..], out int length) is var status
                && status != ParseStatus.Incomplete)
            {
                refusal = status == ParseStatus.Error ? $"the source sent what is no command: {_parser.Error}"
                    : Look(_input.Unread.Span[read..], length, ref database, ref isInTransaction, ref isAsked);
                read += length;
                whole = (isInTransaction && read < LongestTransaction) || refusal is not null ? whole : read;
            }

            bool isAllRead = whole < LongestTransaction;
            if (isAllRead && _input.Unread.Length - read > LongestCommand)
                refusal ??= $"the source ran a command of more than {LongestCommand >> 20} MB";

            if (whole > 0)
            {
                Action? applied = isAsked ? Acknowledge : null;
                await _intake.AddAsync(SourceStep.Commands, offset, _input.Unread[..whole], applied)
                    .ConfigureAwait(false);
                _input.Take(whole);
                offset += whole;
                read -= whole;
            }

            if (refusal is not null)
                await RefuseAsync(refusal).ConfigureAwait(false);

            if (isAllRead)
                await _input.ReceiveAsync().ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Takes note of what a command means. Answers why the source cannot be followed past it, or null.
    /// </summary>
    private string? Look(ReadOnlySpan<byte> bytes, int length, ref int database, ref bool isInTransaction,
        ref bool isAsked)
    {
        CommandArgs args = _parser.Args(_parser.Frame(bytes, length));
        SourceWord word = SourceWords.Of(args);
        switch (word)
        {
            case SourceWord.Run when _context.Table.Named(args) is { } later && later.Since > _context.Version:
                throw new IOException($"it ran '{later.FullName}', which waits until all nodes run this release");
            case SourceWord.Run:
                return SourceWords.WhyNot(_context, args, database, out _);
            case SourceWord.Select:
                database = Numbers.TryParseInteger(args[1], out long number) ? (int)number : database;
                break;
            case SourceWord.Begin or SourceWord.End:
                isInTransaction = word == SourceWord.Begin; // it may have begun before this connection
                break;
            case SourceWord.AskOffset:
                isAsked = true;
                break;
        }

        return null;
    }

    private async Task RefuseAsync(string reason)
    {
        await _intake.AddAsync(SourceStep.Refused, 0, ByteText.Bytes(reason)).ConfigureAwait(false);
        await _intake.SettledAsync().ConfigureAwait(false);
        throw new IOException(reason);
    }

    /// <summary>Following would lead back to this cluster: it keeps its data, and its clients write.</summary>
    private async Task LeaveAsync(string reason)
    {
        if (_context.Version < GroupVersion.Loops)
            await RefuseAsync(reason).ConfigureAwait(false);

        await _intake.AddAsync(SourceStep.LeadsBack, 0, default).ConfigureAwait(false);
        await _intake.SettledAsync().ConfigureAwait(false);
        _logger.LogError("{Host}:{Port} is not followed: {Reason}", _source.Host, _source.Port, reason);
        throw new IOException(reason);
    }

    /// <summary>Every second: tells how far the cluster is, or gives up a source that has fallen silent.</summary>
    private void Look()
    {
        if (State == SourceLinkState.Connected)
            Acknowledge();

        if (Silence > (long)_options.Replication.Timeout.TotalSeconds)
        {
            _logger.LogWarning("{Host}:{Port} has been silent for {Seconds} s", _source.Host, _source.Port, Silence);
            _transport.Shutdown();
        }
    }

    private void Acknowledge()
    {
        if (_context.Following.Source is { } source && source.Number == _source.Number)
            Send("REPLCONF", "ACK", source.Offset.ToString(CultureInfo.InvariantCulture));
    }
}
