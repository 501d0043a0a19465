using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Client;

namespace Frameworks;

/// <summary>
/// Two web servers with a Redis backplane. An item is acknowledged when one has broadcast it, and done when a client of
/// the other has received it.
/// </summary>
internal static class SignalRApplication
{
    public static async Task<Func<int, Task>> StartAsync(string connection, Action<int> done)
    {
        WebApplication sender = await StartServerAsync(connection), receiver = await StartServerAsync(connection);
        HubConnection client = new HubConnectionBuilder().WithUrl($"{receiver.Urls.Single()}/items").Build();
        client.On("item", done);
        await client.StartAsync();
        await client.InvokeAsync(nameof(ItemHub.Ping)); // returns after the server has subscribed for this client
        IHubContext<ItemHub> hub = sender.Services.GetRequiredService<IHubContext<ItemHub>>();
        return id => hub.Clients.All.SendAsync("item", id);
    }

    private static async Task<WebApplication> StartServerAsync(string connection)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Services.AddSignalR().AddStackExchangeRedis(connection);
        WebApplication server = builder.Build();
        server.MapHub<ItemHub>("/items");
        await server.StartAsync();
        return server;
    }
}

public sealed class ItemHub : Hub
{
    public string Ping() => Context.ConnectionId;
}
