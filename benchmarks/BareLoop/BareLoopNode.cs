using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Benchmarks.BareLoop;

/// <summary>
/// A minimal replicated, durable Redis that shows the machine's upper bound: SET and GET on three nodes, without
/// elections, error handling or recovery. <c>bare-loop PORT LOG</c> starts a follower; adding the ports of two
/// followers starts the leader.
/// </summary>
internal static class BareLoopNode
{
    public const string Ready = "ready";

    public static int Run(IReadOnlyList<string> arguments)
    {
        Poll poll = new();
        LoopStore store = new();
        using LoopLog log = new(arguments[1]);
        Dictionary<int, LoopConnection> connections = [];
        using Socket listener = new(SocketType.Stream, ProtocolType.Tcp);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, PortOf(arguments[0])));
        listener.Listen(512);
        poll.Add((int)listener.Handle);
        LoopFollower follower = new(log, store);
        LoopLeader? leader = null;
        LoopDisk? disk = null;
        if (arguments.Count > 2)
        {
            disk = new LoopDisk(log);
            poll.Add(disk.Signal);
            leader = new LoopLeader(disk, store, [.. arguments.Skip(2).Select(port => Watch(Dial(PortOf(port))))]);
        }

        Console.WriteLine(Ready);
        while (true)
        {
            int ready = poll.Wait();
            for (int i = 0; i < ready; i++)
            {
                int file = poll.Ready(i);
                if (connections.TryGetValue(file, out LoopConnection? connection))
                    Serve(file, connection);
                else if (file == disk?.Signal)
                    LinuxCalls.Lower(file, out _, sizeof(long));
                else
                    Watch(listener.Accept());
            }

            leader?.Step();
        }

        LoopConnection Watch(Socket socket)
        {
            socket.NoDelay = true;
            socket.Blocking = false;
            LoopConnection connection = connections[(int)socket.Handle] = new LoopConnection(socket);
            poll.Add((int)socket.Handle);
            return connection;
        }

        void Serve(int file, LoopConnection connection)
        {
            if (!connection.Receive())
            {
                poll.Remove(file);
                connections.Remove(file);
                leader?.Forget(connection);
                connection.Close();
            }
            else if (leader is null)
            {
                follower.Take(connection);
            }
            else
            {
                leader.Take(connection);
            }
        }
    }

    private static int PortOf(string argument) => int.Parse(argument, CultureInfo.InvariantCulture);

    private static Socket Dial(int port)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp);
        socket.Connect(IPAddress.Loopback, port);
        return socket;
    }
}
