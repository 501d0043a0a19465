namespace Redis.Server.Modules.Sharding;

/// <summary>
/// RAFT.SHARDGROUP MIGRATE slots: takes some keys of slots that leave to the group that takes them over, as MIGRATE
/// does, without a client that lists them. The reply is how many; 0 once nothing is left.
/// </summary>
internal static class SlotMigration
{
    private const string NotMigrating = "ERR keys are not migratable";

    public static bool Run(ClientConnection client, List<string> words, RespWriter reply)
    {
        KeyMigration migration = client.Services.Sharding.Migration;
        if (words.Count != 3)
        {
            reply.Error("ERR wrong number of arguments for 'raft.shardgroup' command"u8);
        }
        else if (!SlotScanCommand.TryParseSlots(words[2], out List<(int First, int Last)> ranges))
        {
            reply.Error("ERR couldn't parse slots"u8);
        }
        else if (!migration.TryBegin())
        {
            reply.Error(KeyMigration.BusyError);
        }
        else
        {
            _ = RunAsync(client, migration, ranges);
            return false;
        }

        return true;
    }

    private static async Task RunAsync(ClientConnection client, KeyMigration migration,
        List<(int First, int Last)> ranges)
    {
        int count = 0;
        string? failure = "ERR internal error, see the server's log";
        try
        {
            (List<KeyBatch> batches, failure) = await FindAsync(client.Services, migration, ranges)
                .ConfigureAwait(false);
            count = batches.Sum(batch => batch.Keys.Count);
            failure ??= await migration.RunAsync(batches, login: null).ConfigureAwait(false);
            if (failure is null && count == 0)
                failure = await TellAnswersAsync(client.Services, ranges).ConfigureAwait(false);
        }
        finally
        {
            migration.End();
            client.Services.Host.Application.Complete(client.Requests, reply =>
            {
                if (failure is null)
                    reply.Integer(count);
                else
                    reply.Error(failure);
            });
        }
    }

    /// <summary>No key is left: the other group learns what clients may ask it once more.</summary>
    private static async Task<string?> TellAnswersAsync(ClientServices services, List<(int First, int Last)> ranges)
    {
        List<(int First, int Last)> leaving = Leaving(services.Sharding.State.Table, ranges);
        return leaving.Count > 0 && services.Sharding.State.Table?.Owner(leaving[0].First, SlotRole.Importing) is { } target
            ? await new TokenMigration(services.Host.Application, services.Host.NodeClient, services.Databases.Answers,
                services.Sharding.Clocks, services.Options).RunAsync(target, leaving).ConfigureAwait(false)
            : null;
    }

    /// <summary>The next keys to go; none when all have gone. Only a leader that is one can say that.</summary>
    private static async Task<(List<KeyBatch> Batches, string? Failure)> FindAsync(
        ClientServices services, KeyMigration migration, List<(int First, int Last)> ranges)
    {
        while (true)
        {
            TaskCompletionSource<(List<KeyBatch>, string?, bool)> found =
                new(TaskCreationOptions.RunContinuationsAsynchronously);
            if (!services.Host.Consensus.CatchUp(
                isCurrent => found.SetResult(isCurrent ? Look() : ([], SlotScanCommand.NoLeader, true))))
            {
                return ([], SlotScanCommand.NoLeader);
            }

            (List<KeyBatch> batches, string? failure, bool isWhole) = await found.Task.ConfigureAwait(false);
            if (isWhole)
                return (batches, failure);
        }

        // On the application's turn. Not whole: the index of slots is still being made.
        (List<KeyBatch>, string?, bool) Look()
        {
            List<(int First, int Last)> leaving = Leaving(services.Sharding.State.Table, ranges);
            if (leaving.Count == 0)
                return ([], NotMigrating, true);

            SlotScan scan = new(services.Sharding.State, services.Databases[0], leaving, services.Options.Sharding.ScanSize);
            long next = scan.Next(0);
            return (migration.Batches(scan.Found), null, next == 0 || scan.Found.Count > 0);
        }
    }

    /// <summary>Those of the slots that leave, as far as they go the way of the first one.</summary>
    private static List<(int First, int Last)> Leaving(ShardTable? table, List<(int First, int Last)> ranges)
    {
        List<(int First, int Last)> leaving = [];
        (ShardGroup?, long) way = default;
        for (int slot = 0; slot < KeySlot.Count && table is not null; slot++)
        {
            if (table.PlaceOf(slot) != SlotPlace.Migrating
                || !ranges.Exists(range => slot >= range.First && slot <= range.Last))
            {
                continue;
            }

            (ShardGroup?, long) itsWay =
                (table.Owner(slot, SlotRole.Importing), table.Own.RangeOf(slot, SlotRole.Migrating).Session);
            way = leaving.Count == 0 ? itsWay : way;
            if (itsWay != way)
                continue;

            if (leaving is [.., (var first, var last)] && last == slot - 1)
                leaving[^1] = (first, slot);
            else
                leaving.Add((slot, slot));
        }

        return leaving;
    }
}
