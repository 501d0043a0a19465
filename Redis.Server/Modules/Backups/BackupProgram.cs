using System.Diagnostics;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// A backup store that runs an external program supplied by the operator. The program implements four verbs: "put NAME"
/// reads a file from standard input, "get NAME" writes it to standard output, "list" prints the names, and "delete
/// NAME".
/// </summary>
/// <param name="program">The program's path.</param>
/// <param name="timeout">How long it may run without reading, writing or exiting.</param>
/// <param name="stop">Kills the program.</param>
internal sealed class BackupProgram(string program, TimeSpan timeout, CancellationToken stop) : IBackupStore
{
    private const int ChunkSize = 64 * 1024;
    private static readonly TimeSpan ExitTimeout = TimeSpan.FromSeconds(2);

    public bool IsAtomic => false;

    public T List<T>(Func<IEnumerable<string>, T> read)
    {
        T result = default!;
        Run("list", "", (process, onProgress) =>
        {
            process.StandardInput.Close();
            result = read(Lines(process.StandardOutput, onProgress));
            while (process.StandardOutput.ReadLine() is not null)
                onProgress(); // let the program finish and report its exit code
        });
        return result;

        static IEnumerable<string> Lines(StreamReader output, Action onProgress)
        {
            while (output.ReadLine() is { } name)
            {
                onProgress();
                yield return name.Trim();
            }
        }
    }

    public void Put(string name, Action<Stream> write, Action<Stream> check)
    {
        // If the server is killed during an upload, the program sees the end of its input and stores a truncated file.
        // So an empty marker file exists while a backup is uploaded, and a leftover marker tells readers to verify that
        // backup. Archived log segments need no marker, because the archiver uploads again whatever it has not
        // verified.
        string? marker = BackupName.IsBackup(name) ? name + BackupName.Unfinished : null;
        if (marker is not null)
        {
            // A program would replace another process's backup, and the failure of either would then delete both.
            if (ListsAny(name, marker) == true)
                throw new NameTakenException(name);

            RunPut(marker, _ => { });
        }

        try
        {
            RunPut(name, write);
            Read(name, check);
        }
        catch
        {
            // Keep the marker unless the bad file is known to be gone.
            bool isGone = TryDelete(name) || ListsAny(name) == false;
            if (isGone && marker is not null)
                TryDelete(marker);

            throw;
        }

        if (marker is not null)
            TryDelete(marker); // a leftover marker only makes readers verify the backup again
    }

    public void Read(string name, Action<Stream> read) => RunGet(name, stream =>
    {
        read(stream);
        stream.CopyTo(Stream.Null, ChunkSize); // let the program finish and report its exit code
    });

    /// <summary>Reads only the beginning of a file, and then kills the program.</summary>
    public void ReadStart(string name, Action<Stream> read)
    {
        try
        {
            RunGet(name, stream =>
            {
                read(stream);
                throw new ReadAbandonedException();
            });
        }
        catch (ReadAbandonedException)
        {
            // The program has been killed.
        }
    }

    public void Delete(string name) => Run("delete", name, (process, _) => process.StandardInput.Close());

    /// <summary>
    /// Runs "put". If writing fails, the program is killed while its input is still open. Otherwise the program would
    /// take the closed pipe for the end of the data, and store a truncated file.
    /// </summary>
    private void RunPut(string name, Action<Stream> write) => Run("put", name, (process, onProgress) =>
    {
        _ = process.StandardOutput.BaseStream.CopyToAsync(Stream.Null);
        using (ProgressStream input = new(process.StandardInput.BaseStream, onProgress))
            write(input);

        process.StandardInput.Close();
    });

    private void RunGet(string name, Action<Stream> read) => Run("get", name, (process, onProgress) =>
    {
        process.StandardInput.Close();
        using ProgressStream output = new(process.StandardOutput.BaseStream, onProgress);
        try
        {
            read(output);
        }
        catch (InvalidDataException exception) when (output.HasEnded && process.WaitForExit(timeout)
            && process.ExitCode != 0)
        {
            // The data ended early because the program failed, so do not report the backup as corrupt.
            throw new BrokenPipeException(exception);
        }
    });

    private bool TryDelete(string name)
    {
        try
        {
            Delete(name);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Null if the program cannot list its files.</summary>
    private bool? ListsAny(params string[] wanted)
    {
        try
        {
            return List(names => names.Any(wanted.Contains));
        }
        catch (IOException)
        {
            return null;
        }
    }

    /// <summary>
    /// Runs the program once. <paramref name="communicate"/> exchanges data with the program. It is given an action
    /// that resets the timeout, and calls that action after each transfer.
    /// </summary>
    private void Run(string verb, string name, Action<Process, Action> communicate)
    {
        string commandLine = $"{Path.GetFileName(program)} {verb} {name}".TrimEnd();
        using Process process = Start(name.Length > 0 ? [verb, name] : [verb]);
        Task<string> errorOutput = Task.Factory.StartNew(() => ReadLastLines(process.StandardError),
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        bool hasTimedOut = false;
        using Timer watchdog = new(_ => OnTimeout(), null, timeout, Timeout.InfiniteTimeSpan);
        using CancellationTokenRegistration stopping = stop.Register(() => Kill(process));
        Exception? failure = null;
        try
        {
            communicate(process, () => watchdog.Change(timeout, Timeout.InfiniteTimeSpan));
        }
        catch (Exception exception)
        {
            // After a broken pipe the program is left to exit, because its exit code and errors give the reason.
            failure = exception;
            if (exception is not BrokenPipeException)
                Kill(process);
        }

        if (!process.WaitForExit(timeout + ExitTimeout))
            OnTimeout(); // the watchdog is late while the thread pool is busy

        // Cancellation and timeout come first, because killing the program causes other failures.
        stop.ThrowIfCancellationRequested();
        if (hasTimedOut)
        {
            throw new TransferException(
                $"'{commandLine}' made no progress for {timeout.TotalSeconds:0} s, and was killed", failure);
        }

        if (failure is not (null or BrokenPipeException))
            System.Runtime.ExceptionServices.ExceptionDispatchInfo.Throw(failure);

        if (process.ExitCode != 0 || failure is not null)
        {
            // Wait with a timeout, because a child of the program may keep standard error open.
            string reason = errorOutput.Wait(ExitTimeout) ? errorOutput.Result : "";
            throw new TransferException($"'{commandLine}' ended with exit code {process.ExitCode}{reason}", failure);
        }

        void OnTimeout()
        {
            hasTimedOut = true;
            Kill(process);
        }
    }

    private static void Kill(Process process)
    {
        try
        {
            process.Kill(entireProcessTree: true);
        }
        catch (InvalidOperationException)
        {
            // The process has just exited.
        }
    }

    private Process Start(IReadOnlyList<string> arguments)
    {
        try
        {
            return Process.Start(new ProcessStartInfo(program, arguments)
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
                RedirectStandardError = true,
            })!;
        }
        catch (System.ComponentModel.Win32Exception exception)
        {
            throw new IOException(
                $"'{program}' is taken for a storage program, but cannot be run: {exception.Message}", exception);
        }
    }

    /// <summary>The last lines of standard error, as a suffix for a message; empty if there are none.</summary>
    private static string ReadLastLines(StreamReader errors)
    {
        const int maxLines = 5;
        Queue<string> last = new();
        while (errors.ReadLine() is { } line)
        {
            last.Enqueue(line.Trim());
            if (last.Count > maxLines)
                last.Dequeue();
        }

        return last.Count > 0 ? $": {string.Join(" / ", last)}" : "";
    }

    /// <summary>The program has closed a pipe early.</summary>
    private sealed class BrokenPipeException(Exception inner) : IOException(inner.Message, inner);

    /// <summary>Thrown to make <c>Run</c> kill a program whose remaining output is not needed.</summary>
    private sealed class ReadAbandonedException : Exception;

    /// <summary>A pipe to or from the program that reports each transfer, to reset the timeout.</summary>
    private sealed class ProgressStream(Stream pipe, Action onProgress) : StreamBase
    {
        /// <summary>Whether the program has closed its output.</summary>
        public bool HasEnded { get; private set; }

        public override bool CanRead => pipe.CanRead;

        public override bool CanWrite => pipe.CanWrite;

        public override int Read(Span<byte> buffer)
        {
            int count = pipe.Read(buffer);
            HasEnded |= count == 0 && !buffer.IsEmpty;
            onProgress();
            return count;
        }

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            while (!buffer.IsEmpty)
            {
                ReadOnlySpan<byte> chunk = buffer[..Math.Min(buffer.Length, ChunkSize)];
                buffer = buffer[chunk.Length..];
                try
                {
                    pipe.Write(chunk);
                }
                catch (IOException exception)
                {
                    throw new BrokenPipeException(exception);
                }

                onProgress();
            }
        }

        public override void Flush() => pipe.Flush();
    }
}
