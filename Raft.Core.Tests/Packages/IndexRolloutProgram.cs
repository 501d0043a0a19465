namespace Raft.Core.Tests.Packages;

/// <summary>The service that <see cref="IndexRolloutTests"/> deploys. INDEXES selects its new build.</summary>
/// <remarks>
/// It writes at full rate, and prints its counters five times a second. A line of input ends its writes, and the end of
/// the input ends the process. A failed check prints an error, and ends the process too.
/// </remarks>
internal static class IndexRolloutProgram
{
    public const string Source = """
        using System.Text.Json;
        using Raft.Storage;

        const int Rows = 30_000, Teams = 20, SharedAddresses = 40;
        #if INDEXES
        RaftIndex<User> byEmail = new("email", user => user.Email, unique: true);
        RaftIndex<User> byTeam = new("team", user => user.Team is { } team ? RaftKey.Of(team, user.Score) : null);
        RaftTable<User> users = new("users", byEmail, byTeam);
        #else
        RaftTable<User> users = new("users");
        #endif
        RaftStore store = new(JsonSerializerOptions.Default);
        await using RaftNode<long> node = await RaftNode.StartAsync(
            new() { Directory = args[0], Address = args[1], Members = args[2..] }, store);

        using CancellationTokenSource stop = new();
        long writes = 0, refusals = 0, audits = 0, dirtyAudits = 0, foundDuplicates = 0, checkedClaims = 0;
        bool hasSeenFill = false, isPaused = false;
        await RepeatAsync(SeedAsync, once: true);
        List<Task> loops = [RepeatAsync(ReportAsync), RepeatAsync(CheckClaimsAsync)];
        loops.AddRange(Enumerable.Range(0, 8).Select(_ => RepeatAsync(WriteAsync)));
        #if INDEXES
        loops.Add(RepeatAsync(AuditAsync));
        loops.Add(RepeatAsync(once: true, step: async () =>
        {
            await store.FillIndexesAsync(users, stop.Token);
            Volatile.Write(ref hasSeenFill, true);
        }));
        #endif
        await Task.Factory.StartNew(() =>
        {
            while (Console.ReadLine() is not null)
                Volatile.Write(ref isPaused, true);
        }, TaskCreationOptions.LongRunning);
        stop.Cancel();
        await Task.WhenAll(loops);

        Task RepeatAsync(Func<Task> step, bool once = false) => Task.Run(async () =>
        {
            while (!stop.IsCancellationRequested)
            {
                try
                {
                    await step();
                    if (once)
                        return;
                }
                catch (Exception e) when (e is RaftUnavailableException or RaftOutcomeUnknownException
                    or RaftWatchEndedException || (e is OperationCanceledException && stop.IsCancellationRequested))
                {
                    await Task.Delay(20);
                }
                catch (Exception e)
                {
                    Console.Error.WriteLine(e);
                    Environment.Exit(1);
                }
            }
        });

        Task SeedAsync() => store.RunAsync(tx =>
        {
            if (tx.TryAdd(new RaftTable<bool>("flags"), "seeded", true))
            {
                for (int row = 0; row < Rows; row++)
                    tx.Set(users, $"{row}", AnyUser($"{Guid.NewGuid()}", isEnforced: false));
            }
        });

        static User AnyUser(string email, bool isEnforced)
        {
            int? team = Random.Shared.Next(10) == 0 ? null : Random.Shared.Next(Teams);
            return new User(email, team, Score: Random.Shared.Next(-50, 50), isEnforced);
        }

        // A few rows compete for the shared addresses, so that these are often taken and often free.
        async Task WriteAsync()
        {
            if (Volatile.Read(ref isPaused))
            {
                await Task.Delay(Timeout.Infinite, stop.Token);
                return;
            }

            int choice = Random.Shared.Next(50);
            string key = $"{Random.Shared.Next(choice < 8 ? SharedAddresses : Rows)}";
            string email = choice < 5 ? $"shared-{Random.Shared.Next(SharedAddresses)}" : $"{Guid.NewGuid()}";
            User user = AnyUser(email, Volatile.Read(ref hasSeenFill));
            try
            {
                await store.RunAsync(tx =>
                {
                    if (choice == 49)
                        tx.Remove(users, key);
                    else
                        tx.Set(users, key, user, choice == 48 ? TimeSpan.FromMilliseconds(300) : null);
                }, stop.Token);
                Interlocked.Increment(ref writes);
            }
            catch (RaftDuplicateException refusal) when (choice < 5 && refusal.IndexKey == email)
            {
                Interlocked.Increment(ref refusals);
            }
        }

        // Follows every commit of every node in order, without an index. The old build may add duplicates.
        async Task CheckClaimsAsync()
        {
            var (rows, version) = await store.ReadAsync(tx => (tx.Scan(users).ToList(), tx.Version), stop.Token);
            Dictionary<string, string> claims = rows.Where(row => IsShared(row.Value))
                .ToDictionary(row => row.Key, row => row.Value.Email);
            await foreach (RaftItemChange<User> change in store.WatchAsync(users, "", version, stop.Token))
            {
                claims.Remove(change.Key, out string? earlier);
                if (change.IsRemoved || !IsShared(change.Value))
                    continue;

                if (change.Value.IsEnforced && change.Value.Email != earlier)
                {
                    Check(!claims.ContainsValue(change.Value.Email), $"The new build has added a duplicate: {change}");
                    checkedClaims++;
                }

                claims[change.Key] = change.Value.Email;
            }

            static bool IsShared(User user) => user.Email.StartsWith("shared-");
        }

        async Task ReportAsync()
        {
            IReadOnlyList<RaftIndexInfo> indexes = await store.ReadAsync(
                tx => tx.GetTables().Single(table => table.Name == "users").Indexes, stop.Token);
            Console.WriteLine(JsonSerializer.Serialize(new
            {
                writes, refusals, audits, dirtyAudits, foundDuplicates, checkedClaims,
                voters = node.Members.Count(member => member.IsVoter),
                filledIndexes = indexes.Count(index => index.IsFilled),
                dirtyRows = indexes.Sum(index => index.DirtyRows),
            }, JsonSerializerOptions.Web));
            await Task.Delay(200, stop.Token);
        }

        static void Check(bool holds, string fault)
        {
            if (!holds)
                throw new InvalidDataException(fault);
        }

        #if INDEXES
        async Task AuditAsync()
        {
            var (isDirty, duplicates) = await store.ReadAsync(Audit, stop.Token);
            audits++;
            dirtyAudits += isDirty ? 1 : 0;
            foundDuplicates += duplicates;
            await Task.Delay(100, stop.Token);
        }

        // Compares each kind of query with a full scan of the same read. The scan is in the order of the rows' keys.
        (bool IsDirty, int Duplicates) Audit(RaftTransaction tx)
        {
            List<RaftItem<User>> rows = [.. tx.Scan(users)];
            Same("all addresses", tx.Scan(byEmail), rows.OrderBy(row => row.Value.Email, StringComparer.Ordinal));
            List<RaftItem<User>> ranked =
                [.. rows.Where(row => row.Value.Team is not null).OrderBy(row => (row.Value.Team, row.Value.Score))];
            Same("all teams", tx.Scan(byTeam), ranked);

            int team = Random.Shared.Next(Teams);
            List<RaftItem<User>> members = [.. ranked.Where(row => row.Value.Team == team)];
            Same("descending", tx.Scan(byTeam, RaftKey.Of(team), descending: true), members.AsEnumerable().Reverse());
            Same("a range", tx.Scan(byTeam, from: RaftKey.Of(team, -10), to: RaftKey.Of(team, 10)),
                members.Where(row => row.Value.Score is >= -10 and < 10));
            Same("one key", tx.FindAll(byTeam, RaftKey.Of(team, 0)), members.Where(row => row.Value.Score == 0));
            string? cursor = null;
            foreach (RaftItem<User>[] page in members.Chunk(50))
            {
                Same("a page", tx.Scan(byTeam, RaftKey.Of(team), after: cursor).Take(50), page);
                cursor = byTeam.CursorAfter(page[^1]);
            }

            int duplicates = 0;
            ILookup<string, RaftItem<User>> owners = rows.ToLookup(row => row.Value.Email);
            foreach (string email in Enumerable.Range(0, SharedAddresses).Select(number => $"shared-{number}"))
            {
                Same(email, tx.FindAll(byEmail, email), owners[email]);
                try
                {
                    Same(email, tx.Find(byEmail, email) is { } found ? [found] : [], owners[email]);
                }
                catch (RaftDuplicateException duplicate)
                {
                    bool namesOwners = duplicate.Keys.Distinct().Count() > 1
                        && duplicate.Keys.All(key => owners[email].Any(row => row.Key == key));
                    Check(namesOwners, $"The owners are {string.Join(", ", owners[email])}, but: {duplicate.Message}");
                    duplicates++;
                }
            }

            return (tx.GetTables().SelectMany(table => table.Indexes).Any(index => index.DirtyRows > 0), duplicates);

            void Same(string query, IEnumerable<RaftItem<User>> found, IEnumerable<RaftItem<User>> expected)
            {
                if (!found.SequenceEqual(expected))
                {
                    throw new InvalidDataException($"At version {tx.Version}, the query for {query} lacks "
                        + $"[{string.Join(", ", expected.Except(found).Take(3))}], wrongly has "
                        + $"[{string.Join(", ", found.Except(expected).Take(3))}], or is out of order.");
                }
            }
        }
        #endif

        // IsEnforced: the writer declares the unique index, and had seen it filled.
        record User(string Email, int? Team, int Score, bool IsEnforced);
        """;
}
