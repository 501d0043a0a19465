using System.Globalization;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// On the leader: tells one other group what is published here, and what it does not know yet (<see cref="GroupDigest"/>):
/// it asks for that first, and again from time to time. So nothing is lost or doubled when a leader changes on either
/// side, and nothing stays unknown after a restore.
/// </summary>
internal sealed class GroupMessenger : IDisposable
{
    private const long MostBytes = 256 * 1024;
    private const int ShortestPause = 100;
    private const int LongestPause = 1000;

    private static readonly TimeSpan ReturnInterval = TimeSpan.FromMilliseconds(200);
    private static readonly byte[] KnownQuestion = RespClient.Request("RAFT.SHARDGROUP", "KNOWN");

    private readonly IApplyLoop _application;
    private readonly NodeIdentity _self;
    private readonly NodeClient _nodeClient;
    private readonly ShardProposals _proposals;
    private readonly ShardState _state;
    private readonly RaftSection _options;
    private readonly ShardingOptions _sharding;
    private readonly ILogger _logger;
    private readonly GroupSearch _search;
    private readonly CancellationTokenSource _stop = new();
    private readonly List<(long Number, TaskCompletionSource<string?> Answer)> _waiting = [];
    private volatile TaskCompletionSource? _idle;
    private string _failure = "";
    private string _said = "";

    // What the other group has heard and knows.
    private long _announced;
    private long _common;
    private GroupDigest _theirs;
    private long _changes;
    private bool _isOlder;
    private bool _isFresh;

    public GroupMessenger(
        string group, IApplyLoop application, NodeIdentity self, NodeClient nodeClient, ShardProposals proposals,
        ShardState state, ServerOptions options, ILogger logger)
    {
        Group = group;
        _application = application;
        _self = self;
        _nodeClient = nodeClient;
        _proposals = proposals;
        _state = state;
        (_options, _sharding) = (options.Raft, options.Sharding);
        _logger = logger;
        _search = new GroupSearch(nodeClient, _options);
        _theirs = GroupDigest.None(group);
        _ = RunAsync();
    }

    /// <summary>The other group's id.</summary>
    public string Group { get; }

    /// <summary>Whether nobody misses it: it cannot be reached, and has no slots.</summary>
    private bool IsGone => _failure.Length > 0 && _state.Table?.Find(Group) is not { Ranges.Count: > 0 };

    /// <summary>There is news.</summary>
    public void Wake() => _idle?.TrySetResult();

    /// <summary>Completes when a change is known there: with null, or with what is wrong.</summary>
    public async Task<string?> ToldAsync(long change)
    {
        TaskCompletionSource<string?> heard = new(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_waiting)
        {
            if (_common >= change || IsGone)
                return null;

            _waiting.Add((change, heard));
        }

        try
        {
            return await heard.Task.WaitAsync(_options.ConnectionTimeout + _options.ResponseTimeout)
                .ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            return _failure.Length > 0 ? _failure : "it does not answer";
        }
    }

    public void Dispose() => _stop.Cancel();

    private async Task RunAsync()
    {
        await Task.Yield(); // not on the application's turn
        for (int pause = ShortestPause; !_stop.IsCancellationRequested; pause = Math.Min(2 * pause, LongestPause))
        {
            try
            {
                using RespClient client = await ConnectAsync().ConfigureAwait(false);
                Say("");
                pause = ShortestPause;
                await TalkAsync(client).ConfigureAwait(false);
            }
            catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException
                or OperationCanceledException)
            {
                Say(exception.Message, isLasting: pause > ShortestPause); // groups meet one after the other
            }

            await Task.Delay(pause, _stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Tells all news until something goes wrong.</summary>
    private async Task TalkAsync(RespClient client)
    {
        long comparedAt = long.MinValue / 2;
        while (!_stop.IsCancellationRequested)
        {
            TimeSpan interval = _state.IsRestored ? ReturnInterval : _sharding.UpdateInterval;
            if (Environment.TickCount64 - comparedAt >= (long)interval.TotalMilliseconds)
            {
                await CompareAsync(client).ConfigureAwait(false);
                comparedAt = Environment.TickCount64;
            }

            (News? news, Task more) = await NextAsync().ConfigureAwait(false);
            if (news is null)
            {
                await more.WaitAsync(interval, _stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                continue;
            }

            // An error may be about a part of the news only, such as a library that cannot be had there.
            RespReply reply = await CallAsync(client, news.Request).ConfigureAwait(false);
            string? objection = reply.IsError ? reply.ToString() : null;
            if (objection is not null
                && (news.Announced is not null || !objection.StartsWith("ERR ", StringComparison.Ordinal)))
            {
                throw new IOException(objection);
            }

            _announced = news.Announced ?? _announced;
            Hear(news.Common, objection);
        }
    }

    /// <summary>The next news; without any, a task that ends when there is some.</summary>
    private Task<(News? News, Task More)> NextAsync()
    {
        TaskCompletionSource<(News?, Task)> found = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _application.Post(() =>
        {
            News? news = Look();
            _idle = news is null ? new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously) : null;
            found.SetResult((news, _idle?.Task ?? Task.CompletedTask));
        });
        return found.Task;
    }

    /// <summary>Application's turn.</summary>
    private News? Look()
    {
        long after = _announced;
        IReadOnlyList<PublishedMessage> published = _state.Messages.After(ref after, MostBytes);
        if (published.Count > 0)
        {
            ShardWriter entry = new ShardWriter(ShardAction.Published).Text(_self.ClusterId).Number(after)
                .Count(published.Count);
            foreach (PublishedMessage one in published)
                entry.Bytes(one.Channel).Bytes(one.Message);

            return new News(PeerRequests.Tell(entry), after + published.Count, 0);
        }

        // What others have told here, they tell there, too: it is repeated only where it is known to be missing.
        bool mayHaveNews = _isFresh || _changes != _state.Changes;
        _changes = _state.Changes;
        if (mayHaveNews && _state.Table is { } table && !_isOlder
            && TableMerge.IsNews(table, _theirs))
        {
            _theirs = _theirs.With(table);
            return new News(PeerRequests.Tell(new ShardWriter(ShardAction.Table).Table(table)), null, 0);
        }

        long latest = _state.Items.Latest;
        if (!_isFresh && _common >= latest)
            return null;

        _isFresh = false;
        if (_state.Items.TellTo(_theirs) is { } common)
            return new News(PeerRequests.Tell(common), null, latest);

        Hear(latest, null);
        return null;
    }

    /// <summary>A connection to the group's leader, which has said how far it has heard.</summary>
    private async Task<RespClient> ConnectAsync()
    {
        (RespClient client, RespReply reply) = await _search.AskAsync(AddressesOf(Group),
            PeerRequests.Ask(_self.ClusterId), _stop.Token).ConfigureAwait(false);
        if (reply.Items is not [{ Text: { } announced }, _])
        {
            client.Dispose();
            throw new IOException($"unexpected answer: {reply}");
        }

        _ = long.TryParse(announced, NumberStyles.None, CultureInfo.InvariantCulture, out _announced);
        (_theirs, _isFresh) = (GroupDigest.None(Group), true);
        lock (_waiting)
            _common = -1;

        if (_announced > _state.Messages.Latest && _self.GroupVersion >= GroupVersion.ShardAgreement)
        {
            await _proposals.RunAsync(new ShardWriter(ShardAction.Published).Text(_self.ClusterId)
                .Number(_announced).Count(0)).ConfigureAwait(false);
        }

        return client;
    }

    /// <summary>Asks what the other group knows. One of the release before says only where it is.</summary>
    private async Task CompareAsync(RespClient client)
    {
        if (_sharding.IsExternal)
        {
            _isOlder = true; // an operator tells the groups of each other
            return;
        }

        RespReply reply = await CallAsync(client, KnownQuestion).ConfigureAwait(false);
        _isFresh |= !reply.IsError;
        _isOlder = reply.IsError || _self.GroupVersion < GroupVersion.ShardAgreement;
        if (!_isOlder)
        {
            _theirs = GroupDigest.Read(reply.Text);
            if (_theirs.Group != Group)
                await MeetAnotherAsync(_theirs).ConfigureAwait(false);

            // Who was restored goes on once another group knows it, and has nothing to tell.
            if (_state is { IsRestored: true, Table: { } table } && _theirs.Nodes.ContainsKey(table.Own.Id)
                && !TableMerge.IsBehind(table, _theirs))
            {
                await _proposals.RunAsync(new ShardWriter(ShardAction.Table).Table(table))
                    .ConfigureAwait(false);
            }

            return;
        }

        reply = await CallAsync(client, RespClient.Request("RAFT.SHARDGROUP", "NEWS")).ConfigureAwait(false);
        if (ShardNewsReply.Read(reply) is [var itself, ..] && itself.Id == Group
            && _state.Table?.Find(Group) is { } known
            && (itself.Version > known.Version || !itself.Nodes.SequenceEqual(known.Nodes)))
        {
            await _proposals.RunAsync(new ShardWriter(ShardAction.Nodes).Text(Group)
                .Nodes(itself.Nodes).Entry(itself.Version)).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Where the group was there is another one. If that goes on with its data, it is the same to all from now on, but
    /// not while a node of the old one answers: then it is a copy.
    /// </summary>
    private async Task MeetAnotherAsync(GroupDigest met)
    {
        string failure = $"its nodes belong to shard group {met.Group}";
        if (met.Successors.GetValueOrDefault(Group) == met.Group && _state.Table?.Find(Group) is { } old)
        {
            failure = await new ShardInquiry(_nodeClient, _options).FindAsync(old).ConfigureAwait(false) is { } address
                ? $"{failure}, a copy of it, and to itself at {address}"
                : await _proposals.RunAsync(new ShardWriter(ShardAction.Succeed).Text(Group)
                    .Text(met.Group)).ConfigureAwait(false) ?? failure;
        }

        throw new IOException(failure);
    }

    private IEnumerable<string> AddressesOf(string group) =>
        _state.Table?.Find(group)?.Nodes.Select(node => node.Address) ?? [];

    private async Task<RespReply> CallAsync(RespClient client, ReadOnlyMemory<byte> request)
    {
        using CancellationTokenSource limit = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
        limit.CancelAfter(_options.ProxyResponseTimeout);
        return await client.CallAsync(request, limit.Token).ConfigureAwait(false);
    }

    private void Hear(long common, string? objection)
    {
        lock (_waiting)
        {
            _common = Math.Max(common, _common);
            Answer(common, objection);
        }
    }

    private void Answer(long common, string? objection)
    {
        foreach ((long number, TaskCompletionSource<string?> heard) in _waiting.Where(one => one.Number <= common))
            heard.TrySetResult(objection);

        _waiting.RemoveAll(one => one.Number <= common);
    }

    /// <summary>One line a change, not one an attempt.</summary>
    private void Say(string failure, bool isLasting = true)
    {
        if (isLasting && failure.Length > 0 && _said != failure && !_stop.IsCancellationRequested)
        {
            _said = failure;
            _logger.LogWarning(
                "Shard group {Group} does not get messages and changes of users from here: {Reason}", Group, failure);
        }

        _said = failure.Length > 0 ? _said : "";
        lock (_waiting)
        {
            _failure = failure;
            if (IsGone)
                Answer(long.MaxValue, null);
        }
    }

    /// <param name="Request">What to say.</param>
    /// <param name="Announced">The last message in it; null: it is about what all groups know.</param>
    /// <param name="Common">The last change in it.</param>
    private sealed record News(byte[] Request, long? Announced, long Common);
}
