using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Keeps a transaction from failing halfway for lack of memory. TryAdmit checks all its arguments before the first
/// command runs, and RaiseAllowances then keeps <see cref="MemoryBudget"/> from refusing them one by one.
/// </summary>
/// <remarks>
/// The budget has two allowances: heapLeft is what may still be allocated, and dataLeft is how much of that may remain
/// as data below the hard limit. FreeHeap is the heap that remains beside a given amount of data, regardless of the
/// hard limit. heapLeft is FreeHeap capped at the size of that limit, or the space below the limit if that is more,
/// less BytesPerWrite and the buffers of a RAFT.ONCE reply. Near the hard limit, TryAdmit requires:
/// <code>
/// this                   must fit into
/// the largest charge     heapLeft
/// twice the added data   heapLeft or FreeHeap
/// new hash tables        dataLeft, or FreeHeap together with twice the added data
/// </code>
/// </remarks>
internal sealed class TransactionAdmission(CommandContext context)
{
    private MemoryBudget Budget => context.Budget;

    /// <summary>Whether the transaction fits. admittedBytes is the data that its arguments may add.</summary>
    public bool TryAdmit(
        ReadOnlySpan<byte> payload, ITransactionReader commands, long heapLeft, long dataLeft, out long admittedBytes)
    {
        // Far below the limit, the arguments need not be measured.
        long worstCase = ((long)payload.Length * MemoryRules.MaxChargePerByte)
            + ((long)commands.Count(payload) * MemoryRules.BytesPerWrite);
        if (worstCase <= dataLeft)
        {
            admittedBytes = payload.Length;
            return true;
        }

        (admittedBytes, long largestCharge, long newTableBytes) = MeasureArguments(payload, commands);
        bool addsNoData = admittedBytes == 0;
        if (addsNoData)
            return true;
        bool isAtHardLimit = dataLeft < 0;
        if (isAtHardLimit || largestCharge > heapLeft)
            return false;

        // The entry stays in memory beside the data that it adds. Other copies last for one command.
        long neededBytes = 2 * admittedBytes;
        if (neededBytes > Math.Max(heapLeft, FreeHeap(Budget.UsedBytes)))
            return false;

        // New tables must fit below the hard limit, or else at least into the heap beside the arguments.
        return newTableBytes <= dataLeft || neededBytes <= FreeHeap(Budget.UsedBytes + newTableBytes);
    }

    /// <summary>Raises a command's allowances, because TryAdmit has already accepted its transaction.</summary>
    /// <remarks>requestBytes is this command's charge, and admittedBytes is from TryAdmit.</remarks>
    public (long Heap, long Data) RaiseAllowances(
        long heapLeft, long dataLeft, in CommandArgs args, long requestBytes, long admittedBytes)
    {
        heapLeft = Math.Max(heapLeft, MemoryRules.BytesPerWrite) + requestBytes;
        dataLeft += admittedBytes;

        // The command may store its own arguments even above the hard limit, but no more. That ends when the free heap
        // falls below half of admittedBytes, which the admitted arguments alone do not cause.
        bool hasHeapToGoOn = FreeHeap(Budget.UsedBytes) >= admittedBytes / 2;
        if (hasHeapToGoOn)
            dataLeft = Math.Max(dataLeft, (long)MemoryRules.BytesPerWrite + args.TotalLength);
        return (heapLeft, dataLeft);
    }

    /// <summary>
    /// The data that a transaction's arguments may become, the charge of its largest command, and the fixed cost of the
    /// tables that it creates.
    /// </summary>
    private (long Data, long Largest, long Tables) MeasureArguments(
        ReadOnlySpan<byte> payload, ITransactionReader commands)
    {
        long data = 0, largest = 0;
        NewTables tables = new(context);
        commands.ForEach(payload, (command, args) =>
        {
            tables.Add(command, args);
            if (!MemoryBudget.AddsData(command, args))
                return;

            // A command is charged for several copies of its arguments, but only one stays as data.
            long overhead = (args.Count - 1L) * Budget.BytesPerArgumentOf(command);
            data += args.TotalLength + (overhead / MemoryRules.ArgumentCopies);
            largest = Math.Max(largest, Budget.RequestBytes(command, args));
        });
        return (data, largest, tables.Bytes);
    }

    private long FreeHeap(long usedBytes) => Budget.Rules.FreeHeap(Budget.Members.Effective, usedBytes);
}
