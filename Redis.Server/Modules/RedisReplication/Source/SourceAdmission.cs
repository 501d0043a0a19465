using System.Globalization;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The leader's check of memory and disk space for what an upstream Redis sends. maxmemory does not apply to that data,
/// but a committed entry that exhausts the memory would stop every node, and would do so again at each restart. Each
/// link to the upstream Redis has its own instance.
/// </summary>
/// <param name="node">This node.</param>
/// <param name="capacity">The bytes of data that the group can hold.</param>
internal sealed class SourceAdmission(ModuleContext node, long capacity)
{
    /// <summary>
    /// The prefix of the reason for refusing a full sync for lack of memory. The reason is stored in the Raft log,
    /// where SourceState recognizes it by this prefix.
    /// </summary>
    public const string CopyTooLarge = "its data does not fit in memory";

    // A command is in memory three times: as input, as an entry and as a value.
    private const int CommandCopies = 3;

    // Once stored, small elements take up to this many times as much memory as they did in the command.
    private const int MaxExpansion = 8;

    private const long MaxUncheckedInput = 1 << 20;
    private const long MaxPaddingPerEntry = 1 << 20;

    // Both are about the commands that were inspected but not yet admitted.
    private readonly StringPadding _padding = new();
    private bool _addsData;

    // An upper estimate of the memory in use once the admitted commands are applied. UsedMemory alone would miss those
    // that are proposed but not yet applied.
    private long _projectedMemory;

    /// <summary>Whether the inspected commands pad so much that the link should end the entry and admit it.</summary>
    public bool IsBatchFull => _padding.MaxBytes > MaxPaddingPerEntry;

    private string Shortage => $"a node has memory for {InfoText.HumanBytes(capacity)} of data, and the cluster "
        + $"holds {InfoText.HumanBytes(node.Capacity.UsedMemory)}. Give the nodes more memory";

    /// <summary>
    /// Computes the capacity from the memory of the connected voters. A voter that does not report its memory is
    /// assumed to have enough.
    /// </summary>
    public static async Task<SourceAdmission> CreateAsync(ModuleContext node, TimeSpan timeout)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(timeout);
        long[] others = await Task.WhenAll((node.Group.Status?.Configuration.Members ?? [])
            .Where(member => member.IsVoter && member.Id != node.Group.Self.NodeId && node.Group.IsConnected(member.Id))
            .Select(member => FetchMemoryAsync(member.Address))).ConfigureAwait(false);

        // The data must fit on a majority. That must include the leader, which loads a full sync before completing it.
        long own = NodeHeap.OfProcess.Bytes;
        long memory = Math.Min(own, GroupMemory.MajorityOf([.. others, own]));
        return new SourceAdmission(node, HeapBudget.DataCapacity(memory));

        async Task<long> FetchMemoryAsync(string address)
        {
            try
            {
                RespReply reply = await node.NodeClient.CallAsync(address, ["RAFT.NODE", "MEMORY"], limit.Token)
                    .ConfigureAwait(false);
                return long.TryParse(reply.Text, CultureInfo.InvariantCulture, out long bytes) ? bytes : long.MaxValue;
            }
            catch (Exception exception) when (exception is IOException or OperationCanceledException)
            {
                return long.MaxValue;
            }
        }
    }

    /// <summary>Why a full sync cannot continue with a chunk of this length, or null.</summary>
    public string? CheckCopy(IncomingCopy? copy, int length)
    {
        // The old data stays until the copy is complete, so what is loaded so far must fit beside it.
        if (copy is not null && !node.Capacity.HasMemoryFor(bytes: 0, copy, capacity))
        {
            return $"{CopyTooLarge} beside the cluster's: {Shortage}, or first back the cluster up and run "
                + "REPLICAOF NO ONE and FLUSHALL";
        }

        // Waiting would not help: the log cannot be compacted during a full sync.
        return node.Capacity.HasDiskSpaceFor(length) ? null
            : "its data does not fit on the nodes' disks, which need room for it in the log and in a snapshot";
    }

    /// <summary>
    /// Why no more of an unfinished command or transaction can be buffered, or null. Short input is not checked.
    /// </summary>
    public string? CheckInput(int length) =>
        length > MaxUncheckedInput ? CheckMemory((long)CommandCopies * length) : null;

    /// <summary>Records a command for the next <see cref="AdmitAsync"/>.</summary>
    public void Inspect(CommandArgs args, int database, bool addsData)
    {
        _addsData |= addsData;
        _padding.Inspect(args, database);
    }

    /// <summary>
    /// Returns why the inspected commands may not enter the log, or null. Also counts their memory towards later
    /// checks.
    /// </summary>
    /// <param name="length">The length of the commands in bytes.</param>
    /// <param name="isPartial">Whether the last of them are held back, because their transaction is unfinished.</param>
    /// <param name="proposer">The proposer of the earlier commands, used to wait until they are applied.</param>
    public async ValueTask<string?> AdmitAsync(int length, bool isPartial, SourceProposer proposer)
    {
        string? refusal = _addsData ? await CheckGrowthAsync(length, proposer).ConfigureAwait(false) : null;

        // Commands that are held back are not inspected again, so the totals must remain for the next call.
        if (!isPartial)
        {
            _padding.BeginBatch();
            _addsData = false;
        }

        return refusal;
    }

    private async ValueTask<string?> CheckGrowthAsync(int length, SourceProposer proposer)
    {
        long expanded = (long)MaxExpansion * length;
        _projectedMemory = Math.Max(_projectedMemory, node.Capacity.UsedMemory) + expanded + _padding.MaxBytes;
        if (_projectedMemory <= capacity)
            return null;

        // The estimate is only an upper bound. Before refusing, measure what the earlier commands have really added.
        await proposer.SettledAsync().ConfigureAwait(false);
        Completion<long> measured = new();
        node.ApplyLoop.Post(() => measured.SetResult(_padding.Measure(node.Engine.Databases)));
        long padding = await measured.Task.ConfigureAwait(false);
        _projectedMemory = node.Capacity.UsedMemory + expanded + padding;

        // A refusal is based on the commands' plain size, without the pessimistic MaxExpansion.
        return CheckMemory(length + padding);
    }

    private string? CheckMemory(long bytes) =>
        node.Capacity.HasMemoryFor(bytes, limit: capacity) ? null : $"its writes do not fit in memory: {Shortage}";
}
